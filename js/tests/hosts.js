// Hosts in processes of their own, which tests kill and pause, and what tests read from a run.
import { fork } from "node:child_process";
import { kill, until } from "./stage.js";

/** @type {Set<import("node:child_process").ChildProcess>} */
const children = new Set();

/**
 * Starts a program that uses gate.js.
 * @param {URL} program
 * @param {typeof import("./gate.js").options} options
 */
export function startHost(program, options) {
  const child = fork(program, [JSON.stringify(options)], { execArgv: [] });
  children.add(child);
  /** @type {Array<{ point: string, detail: any }>} */
  const passed = [];
  child.on("message", (message) => passed.push(/** @type {any} */ (message)));
  const reached = async (/** @type {string} */ point) =>
    (await until(`the host reaches ${point}`, () => passed.find((gate) => gate.point === point))).detail;
  return {
    child,
    reached,
    /** The points that the agent has passed. */
    points: () => passed.map(({ point }) => point).filter((point) => point !== "done"),
    /** @returns {Promise<{ status: string, result?: any, error?: string, aborted: boolean }>} */
    outcome: () => reached("done"),
    goOn: () => child.send("go"),
    kill: () => kill(child),
  };
}

/** Ends the hosts that still run. */
export const killHosts = () => Promise.all([...children].map((child) => kill(child)));

/**
 * @param {import("../index.js").Runlog} log
 * @param {string} runId
 * @returns {Promise<any[]>}
 */
export async function eventsOf(log, runId) {
  const events = [];
  for await (const { event } of log.tail(runId, { live: false })) events.push(event);
  return events;
}

/**
 * Returns the step records of a short run.
 * @param {string} url
 * @param {string} runId
 * @returns {Promise<any[]>}
 */
export async function wholeRecordsOf(url, runId) {
  const { records } = await (await fetch(`${url}/v1/runs/${runId}/records?consistency=linearizable`)).json();
  return records.map((/** @type {any} */ { event }) => event.event);
}

/**
 * Returns a record without the fields that differ from one test to the next.
 * @param {any} record
 */
export const steady = (record) =>
  Object.fromEntries(Object.entries(record).filter(([name]) => !["host", "tookMs", "stack"].includes(name)));

/**
 * @param {string} url
 * @param {string} runId
 * @returns {Promise<any[]>}
 */
export const recordsOf = async (url, runId) => (await wholeRecordsOf(url, runId)).map(steady);
