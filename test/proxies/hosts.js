// The same host in each language. Its agent has one step, which says the id of its run.
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { runlog } from "../../js/index.js";
import { kill } from "../../js/tests/stage.js";

/**
 * @typedef {{ runId: string, status?: string }} Report the end of a run, or without a status the effect of its step
 * @typedef {(url: string, agent: string, report: (report: Report) => void) => () => Promise<unknown>} Host starts, and
 *   returns what stops it
 */

const python = resolve(import.meta.dirname, "../../python");
const interpreter = execFileSync(`${python}/check`, ["oldest", "sh", "-c", "command -v python"], {
  encoding: "utf8",
}).trim();

const built = mkdtempSync(resolve(tmpdir(), "runlog-host-"));
process.once("exit", () => rmSync(built, { recursive: true }));
execFileSync("go", ["build", "-buildvcs=false", "-o", built, "./host"], { cwd: import.meta.dirname, stdio: "inherit" });

/** @type {(program: string, ...first: string[]) => Host} */
const inProcess =
  (program, ...first) =>
  (url, agent, report) => {
    const env = { ...process.env, PYTHONPATH: `${python}/src` };
    const child = spawn(program, [...first, url, agent], { env, stdio: ["pipe", "pipe", "inherit"] });
    createInterface(child.stdout).on("line", (line) => report(JSON.parse(line)));
    child.once("exit", (code, signal) => {
      if (!signal) throw new Error(`the host ${agent} has ended with the code ${code}`);
    });
    return () => kill(child);
  };

/** @type {Record<string, Host>} */
export const hosts = {
  JavaScript(url, agent, report) {
    const log = runlog(url, { leaseMs: 60_000 });
    const serving = log.serve(
      async (run) => {
        await run.step("work", (step) => (report({ runId: run.runId }), step.text(run.runId)));
      },
      { agent, onEnd: report },
    );
    return () => Promise.all([log.close(), serving]);
  },
  Python: inProcess(interpreter, resolve(import.meta.dirname, "host.py")),
  Go: inProcess(resolve(built, "host")),
};
