// Runs other tests again, with Sentry in their process and in those of their hosts.
// SENTRY_SCENES=all adds the slow ones, as `make prerelease` does.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { provideBinary } from "../../js/tests/stage.js";

/** @typedef {{ file: string, names: string[], without?: string }} Scenes */

/** @type {Scenes[]} */
const short = [
  { file: "../../js/tests/endings.test.js", names: ["does throw can"], without: "OnUncaughtException" },
  { file: "invoke.test.js", names: ["in a tool of noRepeat", "end the run as waiting"] },
];
/**
 * The last one needs the packages of its suite.
 * @type {Scenes[]}
 */
const slow = [
  { file: "../../js/tests/steps.test.js", names: ["get their own records", "the logs of an agent"] },
  { file: "tanstack-invoke.test.js", names: ["in a tool of noRepeat", "waits for an approval, which is given"] },
  { file: "../models/libraries.test.js", names: ["writes the conversation and the tokens, with a stream"] },
];
const all = process.env.SENTRY_SCENES === "all" ? [...short, ...slow] : short;

/**
 * Returns the TAP report of some tests.
 * @param {Scenes} scenes
 * @param {string} starts
 * @returns {Promise<string>}
 */
function reportOf({ file, names, without }, starts) {
  const env = {
    ...process.env,
    RUNLOG_BINARY: provideBinary(),
    NODE_OPTIONS: `--import=${new URL("sentry.js", import.meta.url)}`,
    NODE_TEST_CONTEXT: undefined,
    SENTRY_STARTS: starts,
    SENTRY_WITHOUT: without,
  };
  const patterns = names.map((name) => `--test-name-pattern=${name}`);
  const command = ["--test-reporter=tap", ...patterns, join(import.meta.dirname, file)];
  return new Promise((resolve, reject) => {
    execFile(process.execPath, command, { env }, (error, stdout) => {
      if (error) reject(new Error(stdout, { cause: error }));
      else resolve(stdout);
    });
  });
}

for (const starts of ["before", "after"]) {
  describe(`Sentry starts ${starts} the client`, { concurrency: 2 }, () => {
    for (const scenes of all) {
      it(scenes.file, async () => {
        const passed = (await reportOf(scenes, starts)).match(/^ *ok (?!.*# SKIP).*/gm) ?? [];
        for (const name of scenes.names)
          assert.ok(
            passed.some((line) => line.includes(name)),
            `no test is "${name}"`,
          );
      });
    }
  });
}
