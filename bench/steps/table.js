// The results of main.js as Markdown.
import { limitMs } from "./chats.js";
import { markdownTable, range, ratio, short } from "./markdown.js";
import { median, valuesOf } from "./rounds.js";
import { finishedSteps } from "./takeover.js";
/** @import { Rounds } from "./rounds.js" */

const rows = {
  steps1: "steps per second, one run",
  steps64: "steps per second, 64 runs",
  runs64: "runs of one step per second, 64 clients",
  startMs: "ms from the request to the agent's first line",
  resultMs: "ms from the request to the result of one step",
  serversCpuMs: "ms of CPU for a run of one step: servers",
  hostCpuMs: "the same: host",
  clientCpuMs: "the same: client",
};
const columns = { js: "JavaScript", python: "Python", restate: "Restate", dbos: "DBOS" };
const ratios = /** @type {const} */ ([
  ["js", "restate"],
  ["js", "dbos"],
  ["python", "js"],
]);

/**
 * @param {Rounds} rounds
 * @param {number} chats
 */
export function table(rounds, chats) {
  /**
   * @param {string} system
   * @param {string} figure
   */
  const all = (system, figure) => valuesOf(rounds, system, figure);
  /**
   * @param {string} system
   * @param {string} figure
   */
  const ranged = (system, figure) => short(median(all(system, figure))) + range(all(system, figure), short);
  /** @param {string} figure */
  const isMeasured = (figure) => Object.keys(columns).some((system) => all(system, figure).length);
  const head = ["", ...Object.values(columns), ...ratios.map(([a, b]) => `${columns[a]} to ${columns[b]}`)];
  const body = Object.entries(rows)
    .filter(([figure]) => isMeasured(figure))
    .map(([figure, title]) => [
      title,
      ...Object.keys(columns).map((system) => short(median(all(system, figure)))),
      ...ratios.map(([a, b]) => ratio(all(a, figure), all(b, figure))),
    ]);
  const parts = body.length ? [markdownTable(head, body)] : [];
  if (rounds.answers) {
    parts.push(
      `One JavaScript host streams ${ranged("answers", "answers")} replies at once. The delay of a token stays below ${limitMs} ms at the 99th percentile.`,
    );
  }
  if (isMeasured("chatCores")) {
    const [p50, p99] = ["chatP50Ms", "chatP99Ms"].map((figure) => ranged("python", figure));
    const cores = median(all("python", "chatCores")).toFixed(2);
    parts.push(
      `One Python host carries ${chats} chats with ${cores} cores. The delay of a token is ${p50} ms, and ${p99} ms at the 99th percentile.`,
    );
  }
  if (isMeasured("takeoverMs")) {
    const steps = finishedSteps.toLocaleString("en");
    parts.push(
      `A new JavaScript host continues a run with ${steps} finished steps after ${ranged("js", "takeoverMs")} ms.`,
    );
  }
  return parts.join("\n\n");
}
