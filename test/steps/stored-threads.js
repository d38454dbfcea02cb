// Rows of the tables whose first host was of level 18. Its part is stored, and a present host plays the rest.
//
// Only those rows are stored in which that host has written a form that later hosts do not write:
//
//   - the exception of a tool as its result
//   - a `failure` without `by`, and the exception of an agent as the message of RUN_ERROR
//   - in Python, the start record of a parallel step without `task`
//
// Keep the names of these rows, and what their first hosts do.
import { oldThreads } from "../../js/tests/old-runs.js";
import { approvals, playApproval } from "./approvals.js";
import { deploys, playDeploy } from "./deploys.js";
import { chains, playChain } from "./retrying.js";
import { playTakeover, takeovers } from "./takeovers.js";

/**
 * @import { OldThread } from "../../js/tests/old-runs.js"
 * @import { Language } from "./hosts.js"
 * @import { Stage } from "./play.js"
 * @import { Message } from "./processes.js"
 *
 * @typedef {Omit<OldThread, "seen"> & { seen: Seen }} StoredThread
 * @typedef {object} Seen
 * @property {Language} language
 * @property {"takeovers" | "deploys" | "approvals" | "chains"} table
 * @property {string} row
 * @property {string} [gate] of a takeover
 * @property {Message[][][]} jobs for each run, the messages of each of its hosts
 */

/**
 * @param {Stage} stage
 * @param {StoredThread} stored
 */
function playRest(stage, stored) {
  const { language, table, row, gate = "" } = stored.seen;
  switch (table) {
    case "takeovers":
      return playTakeover(stage, takeovers[row], gate, stored, language);
    case "deploys":
      return playDeploy(stage, deploys[row], stored, language);
    case "approvals":
      return playApproval(stage, approvals[row], stored, language, false);
    case "chains":
      return playChain(stage, chains[row], stored, language);
  }
}

/**
 * @param {Language} language
 * @returns {[name: string, test: (stage: Stage) => Promise<void>][]}
 */
export const storedThreadsOf = (language) =>
  /** @type {StoredThread[]} */ (Object.values(oldThreads("steps-18")))
    .filter(({ seen }) => seen.language === language)
    .map((stored) => [`level 18, then ${stored.name}`, (stage) => playRest(stage, stored)]);
