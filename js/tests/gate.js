// The side of a host process that hosts.js controls.
import { once } from "node:events";
import { runlog } from "../index.js";

/**
 * What `startHost` was given.
 * @type {{ urls: string[], client?: import("../index.js").Options, stopAt?: string[], record: object } & Record<string,
 *   any>}
 */
export const options = JSON.parse(process.argv[2]);

/**
 * Tells the test where the agent is. At a point of `stopAt`, it waits until the test lets it go on.
 * @param {string} point
 * @param {unknown} [detail]
 */
export async function gate(point, detail) {
  await new Promise((sent) => process.send?.({ point, detail }, sent));
  if (options.stopAt?.includes(point)) await once(process, "message");
}

/**
 * Records one run, or takes it over, and reports the outcome.
 * @param {(run: import("../index.js").RecordContext) => unknown} agent
 */
export async function host(agent) {
  process.on("disconnect", () => process.exit());
  const run = await runlog(options.urls, { leaseMs: 1000, ...options.client }).record(agent, {
    waitMs: 60_000,
    ...options.record,
  });
  const { status, result, error } = await run.done;
  await gate("done", { status, result, error: /** @type {any} */ (error)?.message, aborted: run.signal.aborted });
  process.exit();
}
