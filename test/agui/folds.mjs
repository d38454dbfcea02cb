// runlog's projections as a function. The input is runs, and the output is the result of the folds after each
// event.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const here = fileURLToPath(new URL(".", import.meta.url));
const dir = mkdtempSync(join(tmpdir(), "runlog-agui-"));
process.once("exit", () => rmSync(dir, { recursive: true }));
const binary = join(dir, "agui");
execFileSync("go", ["build", "-o", binary, "."], { cwd: here, stdio: "inherit" });

// fold returns the output of the Go command in this folder for each run.
export function fold(runs, ...flags) {
  if (runs.length === 0) return [];
  const input = runs.map((r) => JSON.stringify({ name: r.name, events: r.events, held: r.held })).join("\n") + "\n";
  const out = execFileSync(binary, flags, { input, maxBuffer: 1 << 30 })
    .toString()
    .trim()
    .split("\n");
  return out.map((line) => JSON.parse(line));
}

// unique returns the runs with the ids that a client gets when it joins their thread. Producers use the same
// ids in several runs, and a client would treat two calls with one id as the same call.
export function unique(runs) {
  const named = fold(runs);
  return runs.map((r, i) => ({ ...r, events: named[i].events }));
}
