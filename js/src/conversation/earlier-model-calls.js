// Reads from the step records of an ended run how its model calls have ended. Later runs learn from that whether a
// provider has rejected an attachment.
import { callOf, rejectionStatuses } from "./attachment-error-classification.js";
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { EarlierTurnRecords } from "./earlier-turn-records.js" */

/** Matches the names of the steps that call a model, such as "model#2" or "research#1/model#1". */
const modelStep = /(^|\/)model[#:][^/]*$/;

/**
 * Returns the calls of a run that have got a reply, or an error that an attachment may have caused. They are cached.
 * @param {EarlierTurnRecords} earlier
 * @param {string} runId
 */
export const callsOf = (earlier, runId) => earlier.once(`calls ${runId}`, () => readCalls(earlier, runId));

/** @param {Call} call */
export const hasReply = ({ isAnswered }) => isAnswered;

/**
 * @param {EarlierTurnRecords} earlier
 * @param {string} runId
 */
async function readCalls(earlier, runId) {
  const calls = [];
  const otherFailures = [];
  let hasRunFailed = false;
  for await (const record of earlier.of(runId)) {
    // `failure` is the exception of the agent itself, and `cause` that of a step.
    hasRunFailed ||= "failure" in record;
    const cause = record.failure ?? record.cause;
    if (modelStep.test(record.step)) calls.push(callOf(record));
    else if (cause) otherFailures.push(asFailedCall(cause));
  }
  // In a failed run, a rejection keeps counting for all models for which the prompt was built.
  if (!hasRunFailed) exemptRepliedModels(calls);
  // An agent can also call a model outside model steps. So if none of them has failed, other failures can count.
  if (calls.every(hasReply)) calls.push(...otherFailures.filter(clearlyBlamesAttachment));
  return calls.filter(({ isAnswered, blames }) => isAnswered || blames);
}

/**
 * Reads an exception outside model steps as if it were in the record of a failed model call. It counts for all models.
 * @param {unknown} cause
 * @returns {Call}
 */
const asFailedCall = (cause) => ({ ...callOf({ error: "", cause }), isOther: true });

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
