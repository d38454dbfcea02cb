// A provider can reject an attachment, such as a damaged image. The conversation keeps it, so all later runs would
// fail, too. This module reads the model calls of earlier runs from their step records, and returns the attachments
// that the next prompt must leave out. rejected-attachment-detection.js has the rules. The Python package does the
// same.
//
// An agent can also call a model in code that runlog does not know as a model step. An error of such code counts for
// all models, but only if it names an attachment, and has the status 400, 413, 415 or 422.
import { hasSummary } from "../events.js";
import { writerOf } from "./earlier-turn-records.js";
import { AttachmentVerdicts } from "./rejected-attachment-detection.js";
import { callOf, rejectionStatuses } from "./attachment-error-classification.js";
import { attachmentsOf } from "./attachment-parts.js";
import { attachmentNameOf } from "./prompt-attachment-hashes.js";
/** @import { Json, Steps } from "../types.js" */
/** @import { EarlierRecords } from "./earlier-turn-records.js" */
/** @import { EarlierRun, File } from "./rejected-attachment-detection.js" */
/** @import { Call } from "./attachment-error-classification.js" */

/** Stands for the index of a message that is not in the conversation. */
const notFound = -1;

/** Matches the names of the steps that call a model. */
const modelStep = /(^|\/)model[#:][^/]*$/;

/**
 * Returns the attachments of earlier messages that a model has rejected.
 * @param {Steps} steps
 * @param {Json[]} messages up to the user message of the run
 * @param {string} [model] without it, the calls of all models count
 */
export async function readRejected({ earlierRecords, runId }, messages, model) {
  // Only the attachments before the newest user message can be left out.
  const newest = messages.findLastIndex(({ role }) => role === "user");
  const verdicts = new AttachmentVerdicts(messages);
  // `verdicts.files` has an entry for each attachment. The rules give it a `rejection` if it must be left out.
  for (let messageIndex = 0; messageIndex < newest; messageIndex++) {
    for (const part of attachmentsOf(messages[messageIndex])) {
      verdicts.files.push({ messageIndex, part, name: await attachmentNameOf(part), failures: 0 });
    }
  }
  if (verdicts.files.length > 0) await judgeEarlierRuns(earlierRecords, messages, newest, verdicts, model);
  const rejected = verdicts.files.filter(({ rejection }) => rejection);
  // Warn only about a new rejection: no run has got a reply since the attachment was left out.
  if (rejected.some(({ rejection }) => rejection?.replies === 0))
    console.warn(`runlog: run ${runId} leaves out attachments, because a provider has rejected a prompt with them`);
  return new Set(rejected.map(({ part }) => part));
}

/**
 * Prefetches the model calls of the previous run. Usually `readRejected` then needs no request.
 * @param {Steps} steps
 * @param {Json[]} messages up to the user message of the run
 */
export async function readAhead({ earlierRecords }, messages) {
  if (!messages.slice(0, -1).some((message) => attachmentsOf(message).length > 0)) return;
  for (const runId of (await earlierRecords.runIds()).slice(-1)) await callsOf(earlierRecords, runId);
}

/**
 * Reads the earlier runs from the newest one back, until it finds one in which the model replied with all attachments.
 * Then it gives them to `verdicts`, the oldest first. It looks at the model calls and not at the status of a run,
 * because an agent can catch the error of a call.
 * @param {EarlierRecords} earlier
 * @param {Json[]} messages
 * @param {number} newest the index of the last user message
 * @param {AttachmentVerdicts} verdicts
 * @param {string} [model]
 */
async function judgeEarlierRuns(earlier, messages, newest, verdicts, model) {
  const runIds = await earlier.runIds();
  const lastReplyIndexes = lastReplyIndexesOf(messages, new Set(runIds));
  /** @type {EarlierRun[]} */
  const runs = [];
  for (const runId of runIds.reverse()) {
    // `allCalls` has the run's calls of all models. `calls` has only those whose outcome counts for `model`.
    const allCalls = await callsOf(earlier, runId);
    const calls = allCalls.filter((call) => countsFor(model, call));
    // `end` is the index of the run's last message. The run can have sent only the attachments up to there.
    let end = lastReplyIndexes.get(runId) ?? notFound;
    // If the run has no reply, or a call has failed, ask the log for its last message. That can be a user message that
    // the run has taken from its inbox after its last reply, with an attachment that the model has then rejected.
    if (end === notFound || !calls.every(hasReply)) {
      const lastId = await lastMessageIdOf(earlier, runId);
      const lastIndex = messages.findLastIndex(({ id }) => id === lastId);
      end = Math.max(end, lastIndex);
    }
    if (end === notFound && hasSummary(messages)) break; // the summary covers this run and the older ones
    // Skip a run without messages. Also skip a run of the newest user message: the current run is then its retry, and
    // must get the same prompt.
    if (end === notFound || end >= newest) continue;
    const run = { allCalls, calls, end };
    runs.unshift(run);
    if (makesOlderRunsIrrelevant(run, verdicts.files)) break;
  }
  for (const run of runs) verdicts.applyRun(run);
}

/** @param {Call} call */
const hasReply = ({ isAnswered }) => isAnswered;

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
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
const lastMessageIdOf = (earlier, runId) =>
  earlier.once(
    `last ${runId}`,
    async () => (await earlier.read(runId, "/transcript?scope=branch&messages=1")).messages?.at(-1)?.id,
  );

/**
 * Reports whether the runs before this one can say nothing more. That is so in either of two cases:
 *   - The conversation had no attachments yet at the end of the run.
 *   - All its calls have got a reply, and one of them had exactly the attachments up to that point.
 * @param {EarlierRun} run
 * @param {File[]} files
 */
function makesOlderRunsIrrelevant({ calls, end }, files) {
  const names = files
    .filter(({ messageIndex }) => messageIndex <= end)
    .map(({ name }) => name)
    .join();
  return !names || (calls.every(hasReply) && calls.some((call) => call.names?.join() === names));
}

/**
 * Returns the model calls of an ended run, from the cache if possible.
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
const callsOf = (earlier, runId) => earlier.once(`calls ${runId}`, () => readCalls(earlier, runId));

/**
 * Returns the model calls of a run that have got a reply, or an error that an attachment may have caused.
 * @param {EarlierRecords} earlier
 * @param {string} runId
 */
async function readCalls(earlier, runId) {
  const calls = [];
  /** The failures of other steps and of the agent, whose code may have called a model. */
  const otherFailures = [];
  let hasRunFailed = false;
  for await (const record of earlier.of(runId)) {
    hasRunFailed ||= "failure" in record; // such a record has the exception of the agent itself
    const cause = record.failure ?? record.cause;
    // For another failure, `error: ""` makes `callOf` treat it like the record of a failed model call.
    if (modelStep.test(record.step)) calls.push(callOf(record));
    else if (cause) otherFailures.push({ ...callOf({ error: "", cause }), isOther: true });
  }
  // In a failed run, a rejection keeps counting for all models for which the prompt was built.
  if (!hasRunFailed) exemptRepliedModels(calls);
  // If no model step has failed, the agent's own code may have called a model.
  if (calls.every(hasReply)) calls.push(...otherFailures.filter(clearlyBlamesAttachment));
  return calls.filter(({ isAnswered, blames }) => isAnswered || blames);
}

/**
 * Keeps the calls of other models from counting for a model that has replied in the same run.
 *
 * A call counts for the called model (`models[0]`), and for each other model for which its prompt was built. For
 * example, a run builds a prompt for A, gets a reply from A, and also sends the prompt to B, which rejects it. A must
 * keep the attachments. So the `models` of the second call change from [B, A] to [B].
 * @param {Call[]} calls
 */
function exemptRepliedModels(calls) {
  const repliedModels = calls.filter(hasReply).map(({ models }) => models[0]);
  for (const call of calls) call.models = call.models.filter((model, at) => at === 0 || !repliedModels.includes(model));
}

/** @param {Call} call */
const clearlyBlamesAttachment = ({ status, blames }) => rejectionStatuses.includes(status) && blames === "attachment";
