// The agent that all JavaScript hosts run. runlog_host.py has the same one.
import { randomBytes } from "node:crypto";

/** @typedef {{ steps: number }} Job */
/**
 * `startedAt` is the time of the agent's first line, and `value` the result of its last step.
 * @typedef {{ startedAt: number, value: string }} Answer
 */

/** Returns the milliseconds of a clock that all processes share. */
export const now = () => Number(process.hrtime.bigint()) / 1e6;

export const valueBytes = 256;

/** What a step does. */
export const work = async () => randomBytes(valueBytes / 2).toString("hex");

/**
 * @param {Job} job
 * @param {(name: string, fn: typeof work) => PromiseLike<string>} step stores the result of fn
 * @returns {Promise<Answer>}
 */
export async function agent(job, step) {
  const startedAt = now();
  let value = "";
  for (let i = 0; i < job.steps; i++) value = await step("work", work);
  return { startedAt, value };
}
