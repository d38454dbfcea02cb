// What the reader's credential and the cluster's level allow. The page uses it only to leave out what cannot work. The
// node decides each request.
import { get } from "./request.js";

/** @import { Caller, Creator } from "../types.d.ts" */

/** The first level of a cluster with retries, the list of questions, the metadata of threads, and the filters for these. */
const upgradedLevel = 9;
/** The first level with the settings of agents, and with schedules. */
export const jobsLevel = 11;

/** @type {Caller} */
let caller = { open: true };

/** Asks the node. Call it before the other functions. */
export async function learnCaller() {
  caller = await get("/v1/access");
}

/** Reports whether all nodes have what this page can use. */
export const isUpgraded = () => (caller.level ?? 0) >= upgradedLevel;

/** Reports whether all nodes have the settings of agents, and schedules. */
export const hasJobs = () => (caller.level ?? 0) >= jobsLevel;

/** Says that a part of the page needs newer nodes. @param {string} what */
export const needsUpgrade = (what, level = upgradedLevel) => `${what} needs a cluster of level ${level}. Upgrade all nodes.`;

/**
 * Reports whether a grant of the credential covers a thread, or a run in it.
 * @param {"write" | "create"} verb @param {{threadId: string, runId?: string}} object
 */
export const may = (verb, { threadId, runId }) => caller.open || (caller.grants ?? []).some(({ may, prefix, thread, run }) => may.includes(verb)
  && (prefix === undefined ? thread === threadId || run !== undefined && run === runId : threadId.startsWith(prefix) || runId?.startsWith(prefix)));

/** Reports whether any grant of the credential has a verb. @param {"create" | "operate"} verb */
export const mayAnywhere = (verb) => caller.open || (caller.grants ?? []).some(({ may }) => may.includes(verb));

/** Names the credential that has created a run. @param {Creator} creator */
export const whoIs = ({ key, sub }) => sub ? `${sub} (key ${key})` : `key ${key}`;
