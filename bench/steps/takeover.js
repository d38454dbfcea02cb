// How long a new host needs to continue a long run.
import { runlog } from "../../js/index.js";
import { now, work } from "./hosts/agent.js";
import { quantile } from "./load.js";

export const finishedSteps = 1000;

/**
 * Returns the median time from the request for the run to its first new step.
 * @param {string[]} urls
 */
export async function measureTakeover(urls) {
  const times = [];
  for (let host = 0; host < 4; host++) times.push(await timeToLastStep(urls));
  return quantile(times.slice(1), 0.5); // the first host has done the steps
}

/**
 * Runs the agent until its last step has begun, and releases the run there.
 * @param {string[]} urls
 */
async function timeToLastStep(urls) {
  const log = runlog(urls);
  const asked = now();
  /** @type {number} */
  const reached = await new Promise((resolve, reject) => {
    /** @param {import("../../js/index.js").RecordContext} run */
    async function agent(run) {
      for (let i = 0; i < finishedSteps; i++) await run.step("work", work);
      await run.step("last", () => new Promise(() => resolve(now())));
    }
    log.record(agent, { runId: "long" }).catch(reject);
  });
  await log.close();
  return reached - asked;
}
