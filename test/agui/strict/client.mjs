// The two sides of the comparison: the content of a strict run, and the published agent with all its steps.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { AbstractAgent } from "@ag-ui/client";
import { from } from "rxjs";

process.env.SUPPRESS_TRANSFORMATION_WARNINGS = "true";
console.warn = console.error = () => {}; // the agent prints what it ignores, and each error

/**
 * Returns the events as strict runs store them, or the reason why the runs reject them.
 * @param {object[][]} runs
 * @returns {{refused?: string, events: object[]}[]}
 */
export function strict(runs) {
  const dir = mkdtempSync(join(tmpdir(), "runlog-strict-"));
  try {
    const binary = join(dir, "strict");
    execFileSync("go", ["build", "-o", binary, "."], {
      cwd: fileURLToPath(new URL(".", import.meta.url)),
      stdio: "inherit",
    });
    const input = runs.map((r) => JSON.stringify(r) + "\n").join("");
    return execFileSync(binary, { input, maxBuffer: 1 << 30 })
      .toString()
      .trim()
      .split("\n")
      .map((l) => JSON.parse(l));
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/**
 * Lets the published agent read a run. It returns the reason why the agent failed, or null.
 * @param {object[]} events
 * @returns {Promise<string | null>}
 */
export async function read(events) {
  class Reader extends AbstractAgent {
    run() {
      return from(/** @type {any[]} */ (structuredClone(events)));
    }
  }
  try {
    await new Reader({ threadId: "s" }).runAgent({ runId: "s" });
    return null;
  } catch (e) {
    return String(/** @type {Error} */ (e).message).replace(/\s+/g, " ");
  }
}
