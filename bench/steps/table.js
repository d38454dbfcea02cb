// The results as Markdown.
import { readFileSync, writeFileSync } from "node:fs";
import { limitMs } from "./chats.js";
import { quantile } from "./load.js";
import { finishedSteps } from "./takeover.js";

/** @typedef {Record<string, number>} Figures */
/** The figures of each system in each round. @typedef {Record<string, Figures[]>} Rounds */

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
const ratios = /** @type {const} */ ([["js", "restate"], ["js", "dbos"], ["python", "js"]]);

/** @param {number} value */
const short = (value) => (Number.isNaN(value) ? "" : value.toLocaleString("en", { maximumFractionDigits: value < 100 ? 1 : 0 }));

/** @param {number} value */
const exact = (value) => (Number.isNaN(value) ? "" : value.toFixed(2));

/** The lowest and the highest value, if there are several. @param {number[]} values @param {(value: number) => string} show */
const range = (values, show) => (values.length > 1 ? ` (${show(Math.min(...values))}–${show(Math.max(...values))})` : "");

/** @param {Rounds} rounds @param {number} chats */
export function table(rounds, chats) {
  /** @param {string} system @param {string} figure */
  const all = (system, figure) => (rounds[system] ?? []).map((figures) => figures[figure]);
  /** @param {string} system @param {string} figure */
  const median = (system, figure) => quantile(all(system, figure), 0.5) ?? NaN;
  /** @param {string} system @param {string} figure */
  const ranged = (system, figure) => short(median(system, figure)) + range(all(system, figure), short);
  /** @param {string} a @param {string} b @param {string} figure */
  function ratio(a, b, figure) {
    const each = all(a, figure).map((value, round) => value / all(b, figure)[round]);
    return exact(median(a, figure) / median(b, figure)) + range(each.filter(Number.isFinite), exact);
  }
  const head = ["", ...Object.values(columns), ...ratios.map(([a, b]) => `${columns[a]} to ${columns[b]}`)];
  const body = Object.entries(rows).map(([figure, title]) => [
    title,
    ...Object.keys(columns).map((system) => short(median(system, figure))),
    ...ratios.map(([a, b]) => ratio(a, b, figure)),
  ]);
  const [title, ...lines] = [head, ...body].map((cells) => `| ${cells.join(" | ")} |`);
  const parts = Object.keys(columns).some((system) => rounds[system]) ? [[title, `|${"---|".repeat(head.length)}`, ...lines].join("\n")] : [];
  if (rounds.answers) {
    parts.push(`One JavaScript host streams ${ranged("answers", "answers")} replies at once. The delay of a token stays below ${limitMs} ms at the 99th percentile.`);
  }
  if (rounds.python) {
    const [p50, p99] = ["chatP50Ms", "chatP99Ms"].map((figure) => ranged("python", figure));
    const cores = median("python", "chatCores").toFixed(2);
    parts.push(`One Python host carries ${chats} chats with ${cores} cores. The delay of a token is ${p50} ms, and ${p99} ms at the 99th percentile.`);
  }
  if (rounds.js) {
    const steps = finishedSteps.toLocaleString("en");
    parts.push(`A new JavaScript host continues a run with ${steps} finished steps after ${ranged("js", "takeoverMs")} ms.`);
  }
  return parts.join("\n\n");
}

/** Replaces the text between two comments of a page. @param {string} page @param {string} text */
export function replaceTable(page, text) {
  const between = /(?<=<!-- bench-steps -->\n)[^]*?(?=\n<!-- \/bench-steps -->)/;
  const old = readFileSync(page, "utf8");
  if (!between.test(old)) throw new Error(`${page} has no comments <!-- bench-steps --> and <!-- /bench-steps -->`);
  writeFileSync(page, old.replace(between, () => text));
}
