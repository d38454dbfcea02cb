// An agent can use the id of an interrupt again. Run r1 asks for 10 euros as "refund", and r2 for 900. A tab that still
// shows r1 must not approve the 900. So `submit` adds to each decision the run whose interrupt its frontend has got.
import { runPath } from "../cluster/api-paths.js";
import { readBranch, readThread } from "../cluster/thread-and-branch-reads.js";
import { askingRunOf, withAskedBy } from "../conversation/interrupts-and-decisions.js";
import { withoutReuseSuffix } from "../conversation/tool-call-ids.js";
import { isUser } from "../conversation/turns.js";
import { verdictOf } from "../conversation/verdicts.js";
import { fallback } from "../errors.js";
import { canonicalJson } from "../json.js";
/** @import { Json, Thread } from "../types.js" */
/** @import { Request } from "./submit-request.js" */

/**
 * Returns the `resume` of a request, with `runlog.askedBy` wherever the request tells which run that is. Without it,
 * the node rejects an approval whose id has asked something else before.
 * @param {Request} request
 */
export async function resumeWithAskingRuns(request) {
  const { log, input, options } = request;
  const lacksRun = (/** @type {Json} */ decision) => decision.status === "resolved" && !askingRunOf(decision);
  if (!input.resume?.some(lacksRun)) return input.resume;
  const thread = await readThread(log._nodes, log._tenant.inCluster(options.threadId), { signal: options.signal });
  return Promise.all(
    input.resume.map(async (decision) =>
      lacksRun(decision) ? withAskedBy(decision, await shownAskingRun(request, thread, decision)) : decision,
    ),
  );
}

/**
 * Returns the run that a decision can be meant for, or undefined if the request does not tell.
 * @param {Request} request
 * @param {Thread} thread
 * @param {Json} decision
 * @returns {Promise<string | undefined>}
 */
async function shownAskingRun(request, thread, decision) {
  const { log, list, options } = request;
  const asker = thread.interrupts.findLast(({ interruptId }) => interruptId === decision.interruptId)?.runId;
  if (!asker) return undefined;
  const shownRunId = list.shownRunId ?? log._tenant.inCluster(options.parentRunId || undefined);
  if (!shownRunId) return (await hasTurnOf(request, asker)) ? asker : undefined;
  if (shownRunId === asker) return asker;

  const { runIds } = await readBranch(log._nodes, thread, { runId: shownRunId, signal: options.signal }).catch(
    fallback({ runIds: /** @type {string[]} */ ([]) }, "run_not_found", "run_deleted"),
  );
  if (runIds.includes(asker)) return asker;
  // The frontend has not got this interrupt. It may close it, but the node must reject any other decision.
  return verdictOf(decision) === "denied" ? undefined : shownRunId;
}

/**
 * Reports whether the posted list has the user messages of a run, and its last reply.
 * @param {Request} request
 * @param {string} runId
 */
async function hasTurnOf({ log, list, options: { signal } }, runId) {
  /** @type {{ messages: Json[] }} */
  const { messages } = await log._nodes.json(runPath(runId, "/transcript?consistency=linearizable"), { signal });
  const reply = messages.findLast(({ role }) => role === "assistant");
  if (!reply) return false;
  const posted = new Set([...list.earlier, ...list.sending].flatMap(fingerprintsOf));
  return [...messages.filter(isUser), reply].flatMap(fingerprintsOf).every((fingerprint) => posted.has(fingerprint));
}

/**
 * Returns texts by which a message is found in another list. A reply with calls is found by these, with their
 * arguments, because an agent can use the id of a call again. The transcript then adds a suffix, or replaces the call
 * in an older message.
 * @param {Json} message
 * @returns {string[]}
 */
function fingerprintsOf(message) {
  const { id = "", content, toolCalls } = message;
  if (isUser(message)) return [id];
  if (!toolCalls?.length) return [canonicalJson([withoutReuseSuffix(id), content])];
  return toolCalls.map((/** @type {Json} */ call) => canonicalJson([withoutReuseSuffix(call.id), call.function]));
}
