// A provider can reject an attachment, such as a damaged image. The conversation keeps it, so all later runs would
// fail, too. This file returns the attachments that the next prompt must leave out. It reads the earlier runs that
// matter, and gives them to `RejectedAttachmentDetector`, which has the rules. The Python package does the same.
//
// For example, run 1 has got a reply with image A, and run 2 has failed with A and B. Run 3 reads run 2, and then run
// 1. There all attachments have worked, so it reads no older run. The result is B.
import { hasSummary } from "../events.js";
import { writerOf } from "./earlier-turn-records.js";
import { RejectedAttachmentDetector } from "./rejected-attachment-detection.js";
import { AttachmentRejectionState } from "./attachment-rejection-state.js";
import { callsOf, hasReply } from "./earlier-model-calls.js";
import { attachmentsOf } from "./attachment-parts.js";
import { attachmentNameOf } from "./prompt-attachment-hashes.js";
/** @import { Execution, Json } from "../types.js" */
/** @import { EarlierTurnRecords } from "./earlier-turn-records.js" */
/** @import { EarlierRun } from "./rejected-attachment-detection.js" */
/** @import { Call } from "./attachment-error-classification.js" */

/** Stands for the index of a message that is not in the conversation. */
const notFound = -1;

/**
 * Returns the attachments of earlier messages that a model has rejected.
 * @param {Execution} execution
 * @param {Json[]} messages up to the user message of the run
 * @param {string} [model] without it, the calls of all models count
 */
export async function readRejected({ earlierRecords, runId }, messages, model) {
  // Only the attachments before the newest user message can be left out.
  const currentTurn = messages.findLastIndex(({ role }) => role === "user");
  const detector = new RejectedAttachmentDetector(messages);
  for (let messageIndex = 0; messageIndex < currentTurn; messageIndex++) {
    for (const part of attachmentsOf(messages[messageIndex])) {
      detector.files.push(new AttachmentRejectionState(messageIndex, part, await attachmentNameOf(part)));
    }
  }
  if (detector.files.length > 0) await applyEarlierRuns(earlierRecords, messages, currentTurn, detector, model);
  // Applying the runs has set `rejection` on each attachment that the prompt must leave out.
  const rejected = detector.files.filter(({ rejection }) => rejection);
  // Warn only about a new rejection: no run has got a reply since the attachment was left out.
  if (rejected.some(({ rejection }) => rejection?.replies === 0))
    console.warn(`runlog: run ${runId} leaves out attachments, because a provider has rejected a prompt with them`);
  return new Set(rejected.map(({ part }) => part));
}

/**
 * Prefetches the model calls of the previous run. Usually `readRejected` then needs no request.
 * @param {Execution} execution
 * @param {Json[]} messages up to the user message of the run
 */
export async function readAhead({ earlierRecords }, messages) {
  if (!messages.slice(0, -1).some((message) => attachmentsOf(message).length > 0)) return;
  for (const runId of (await earlierRecords.runIds()).slice(-1)) await callsOf(earlierRecords, runId);
}

/**
 * Reads the earlier runs from the newest one back, and gives them to `detector`, the oldest first. It looks at the
 * model calls and not at the status of a run, because an agent can catch the error of a call.
 * @param {EarlierTurnRecords} earlier
 * @param {Json[]} messages
 * @param {number} currentTurn the index of the last user message
 * @param {RejectedAttachmentDetector} detector
 * @param {string} [model]
 */
async function applyEarlierRuns(earlier, messages, currentTurn, detector, model) {
  const runIds = await earlier.runIds();
  const lastReplyIndexes = lastReplyIndexesOf(messages, new Set(runIds));
  /** @type {EarlierRun[]} */
  const runs = [];
  for (const runId of runIds.reverse()) {
    const allCalls = await callsOf(earlier, runId);
    const calls = allCalls.filter((call) => countsFor(model, call));

    // The run can have sent only the attachments up to its last message. Usually that is its last reply.
    let end = lastReplyIndexes.get(runId) ?? notFound;
    // But it may have no reply, or may have failed on a user message that it took from its inbox after that reply.
    if (end === notFound || !calls.every(hasReply)) {
      const lastId = await lastMessageIdOf(earlier, runId);
      const lastIndex = messages.findLastIndex(({ id }) => id === lastId);
      end = Math.max(end, lastIndex);
    }

    if (end === notFound && hasSummary(messages)) break; // the summary covers this run and the older ones
    if (end === notFound) continue;
    if (end >= currentTurn) continue; // the current run is a retry of this one, and must get the same prompt
    const run = { allCalls, calls, end };
    runs.unshift(run);
    if (makesOlderRunsIrrelevant(run, detector.files)) break;
  }
  for (const run of runs) detector.applyRun(run);
}

/**
 * Reports whether the outcome of a call counts for a model.
 * @param {string | undefined} model
 * @param {Call} call
 */
const countsFor = (model, { models }) => !model || models.length === 0 || models.includes(model);

/**
 * Returns the index of the last assistant message of each run.
 * @param {Json[]} messages
 * @param {Set<string>} runIds
 */
function lastReplyIndexesOf(messages, runIds) {
  const indexes = new Map();
  for (const [index, { id, role }] of messages.entries()) {
    if (role === "assistant") indexes.set(writerOf(String(id), runIds), index);
  }
  return indexes;
}

/**
 * Returns the id of the last message of an ended run, from the cache if possible.
 * @param {EarlierTurnRecords} earlier
 * @param {string} runId
 */
const lastMessageIdOf = (earlier, runId) =>
  earlier.once(
    `last ${runId}`,
    async () => (await earlier.read(runId, "/transcript?scope=branch&messages=1")).messages?.at(-1)?.id,
  );

/**
 * Reports whether a run had no attachments yet, or has shown that they all work.
 * @param {EarlierRun} run
 * @param {AttachmentRejectionState[]} files
 */
function makesOlderRunsIrrelevant({ calls, end }, files) {
  const names = files
    .filter(({ messageIndex }) => messageIndex <= end)
    .map(({ name }) => name)
    .join();
  if (!names) return true;
  const hasSentAll = calls.some((call) => call.names?.join() === names);
  return hasSentAll && calls.every(hasReply);
}
