// Schedules: the cluster creates a run at each time of a cron expression.
import { jobsLevel } from "../cluster/level.js";
import { checkName, limitOf, priorityOf, timeoutOf, wrong } from "../options/checks.js";
import { refuseMistakes } from "../options/names.js";
import { warnOfEmptied } from "../values.js";
import { agentOf } from "./agents.js";
/** @import { Client, Named, ScheduleOptions } from "../types.js" */

/**
 * schedule creates or replaces a schedule.
 * @param {Client} log
 * @param {string} id
 * @param {object} input
 * @param {ScheduleOptions<Named>} options
 */
export async function schedule(log, id, input, options) {
  const path = pathOf(log, id);
  if (typeof options !== "object" || options === null) throw wrong("the third argument of schedule", 'an object such as { cron: "@daily" }', options);
  refuseMistakes("schedule", options);
  warnOfEmptied("the input of schedule", input);
  const { signal, ...members } = options; // the cluster rejects the members that it does not know
  checkName("cron", members.cron ?? null);
  const json = {
    ...members, input, agent: agentOf(members.agent), limit: limitOf(members.limit ?? undefined),
    priority: priorityOf(members.priority), timeoutMs: timeoutOf("timeoutMs", members.timeoutMs),
  };
  await log._level.need(jobsLevel, "schedule", signal);
  return log._tenant.received(await log._nodes.json(path, { method: "PUT", json, signal }));
}

/**
 * unschedule removes a schedule, if it exists.
 * @param {Client} log
 * @param {string} id
 * @param {AbortSignal} [signal]
 */
export async function unschedule(log, id, signal) {
  const path = pathOf(log, id);
  await log._level.need(jobsLevel, "unschedule", signal);
  await log._nodes.json(path, { method: "DELETE", signal });
}

/**
 * @param {Client} log
 * @param {string} id
 */
function pathOf(log, id) {
  checkName("the id of a schedule", id ?? null);
  return `/v1/schedules/${encodeURIComponent(log._tenant.inCluster(id))}`;
}
