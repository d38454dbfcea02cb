// `testCluster` starts a temporary node for a test, and can move its clock forward.
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";
import { runlog } from "../../index.js";
import { problemOf } from "../cluster/proxy-responses.js";
import { optionError } from "../options/value-checks.js";
import { directFetch } from "./unmocked-fetch.js";
import { needRealTimers, watchTimers } from "./fake-timer-check.js";

/** The most that one skip can move the time: 400 days. */
export const longestSkipMs = 400 * 86_400_000;

const advice =
  "Put the runlog binary on the PATH, or set RUNLOG_BINARY to its file. `make build` in a clone of runlog writes it to bin/runlog.";

/**
 * Starts a temporary node. testing.d.ts describes it.
 * @returns {Promise<import("../../testing.js").TestCluster>}
 */
export async function testCluster() {
  await needRealTimers(); // with a test's fake timers, the hosts would hang
  const { url, end } = await startNode(process.env.RUNLOG_BINARY || packagedBinary() || "runlog");
  // A skip of 0 ms only checks that requests reach the node.
  await advanceClock(url, 0).catch(async (cause) => {
    await end();
    throw new Error(
      `testCluster cannot reach its node: ${cause.message}. If a mock such as msw or nock takes the requests of node:http, let those to 127.0.0.1 pass.`,
      { cause },
    );
  });
  const log = runlog(url, { fetch: directFetch });
  // Warn if the test installs fake timers later.
  const unwatch = watchTimers(({ message }) => console.warn(`runlog: ${message}`));
  /** @type {Promise<void> | undefined} */
  let stopped;
  const stop = () => {
    stopped ??= log.close().finally(unwatch).finally(end);
    return stopped;
  };
  return { log, url, skip: (ms) => skip(url, ms), stop };
}

/** Returns the program of a package that is installed beside this one, or in the project. */
function packagedBinary() {
  // `createRequire` resolves packages as seen from a file. That file need not exist.
  for (const from of [import.meta.url, join(process.cwd(), "test.js")]) {
    const require = createRequire(from);
    for (const find of [
      () => require("@runlog/cli").binaryPath(),
      () => require.resolve(`@runlog/cli-${process.platform}-${process.arch}/bin/runlog`),
    ]) {
      try {
        return /** @type {string} */ (find());
      } catch {} // it is not installed
    }
  }
}

/**
 * Resolves when the node is ready. The node does not keep this process alive, and ends by itself after it.
 * @param {string} binary
 */
async function startNode(binary) {
  const child = spawn(binary, ["dev", "--temporary"], { stdio: ["ignore", "pipe", "pipe"] });
  const handles = /** @type {Array<{ ref(): void, unref(): void }>} */ (
    /** @type {unknown} */ ([child, child.stdout, child.stderr])
  );
  const closed = new Promise((resolve) => child.once("close", resolve));
  let errors = "";
  const keptChars = 4000;
  child.stderr.setEncoding("utf8").on("data", (text) => {
    errors = (errors + text).slice(-keptChars);
  });
  /** @type {string} */
  const url = await new Promise((resolve, reject) => {
    child.on("error", (cause) =>
      reject(new Error(`testCluster cannot start ${binary}: ${cause.message}. ${advice}`, { cause })),
    );
    void closed.then(() =>
      reject(
        new Error(
          `testCluster: \`${binary} dev --temporary\` has ended. It needs a version of runlog with that flag.\n${errors}`,
        ),
      ),
    );
    createInterface({ input: child.stdout }).on("line", (line) => {
      if (line.startsWith("ready ")) resolve(line.slice("ready ".length));
    });
  });
  for (const handle of handles) handle.unref();
  const end = async () => {
    for (const handle of handles) handle.ref();
    child.kill();
    await closed;
  };
  return { url, end };
}

/**
 * @param {string} url
 * @param {number} ms
 */
async function skip(url, ms) {
  if (typeof ms !== "number" || !(ms >= 0 && ms <= longestSkipMs))
    throw optionError("the argument of skip", "a number of milliseconds from 0 to that of 400 days", ms);
  await needRealTimers();
  await advanceClock(url, Math.ceil(ms));
}

/**
 * Moves the time of a node, and returns the new time. It sends its request only once, because a second one would skip
 * again.
 * @param {string} url
 * @param {number} ms
 */
export async function advanceClock(url, ms) {
  const response = await directFetch(`${url}/v1/test/skip`, { method: "POST", body: JSON.stringify({ ms }) });
  if (!response.ok) throw await problemOf(response);
  const { now, warning } = await response.json();
  if (typeof now !== "number") throw new Error("the response is not from runlog");
  if (warning) console.warn(`runlog: ${warning}`);
  return now;
}
