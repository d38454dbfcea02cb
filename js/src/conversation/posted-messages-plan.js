// Many frontends post their whole list of messages with each request. This module compares such a list with the thread,
// and plans the next run: is it a new message, an edit, a regenerated reply, a tool result or a retry?
//
// `submit` and the adapter of the AI SDK both follow these rules. The module reads and writes nothing:
// client/posted-messages-requests.js does that. All ids are those of the cluster.
//
// The difficulty: if a list lacks logged messages, the user may have removed them, or the tab may only be behind other
// tabs. Up to three branches of the thread help to tell:
//   - `newest`: the thread's current branch.
//   - `shown`: the branch of the last run that this frontend has received.
//   - `followed`: the branch that contains the last of the list's earlier messages.
//
// `planOf` is the entry point. `cutOf` decides which logged messages stay, and `planQueue` which queued runs are
// replaced.
import { asSent, findCall } from "./call-ids.js";
/** @import { Branch, Json, Thread } from "../types.js" */

/**
 * @typedef {{ branch: Branch, logged: Json[] }} Version a branch, and its messages in the format of the list
 * @typedef {NonNullable<Thread["queued"]>[number]} Queued
 */

/**
 * @typedef {Object} List what a frontend has posted. The functions hide its format
 * @property {Json[]} sending the messages at its end, which the user is sending now
 * @property {Json[]} earlier the messages before them
 * @property {Json[]} [resume]
 * @property {string} [shownRunId] the last run that the frontend has got
 * @property {(queued: Json) => "same" | "edited" | "resent"} compare compares the last message with its copy in the
 *   queue. "resent" means the same content, but another id for the reply
 * @property {(logged: Json[]) => number | undefined} endIn returns the index after the end of `earlier`, if these
 *   messages have that end
 * @property {(version: Version) => Array<{ caller: Json, result: Json }>} resultsFor returns its AG-UI tool messages
 *   for open calls
 * @property {() => Json[]} [oldChat] returns the messages of `earlier` that an empty thread imports
 */

/**
 * @typedef {Object} Rules the intended differences between frontends
 * @property {"never" | "always" | "ifShown"} removesTurns whether logged turns after the end of the list are removed.
 *   "ifShown" removes them only if this frontend has received them
 * @property {"open" | "pending"} resultsForCalls whether the frontend may send results for all open tool calls of an
 *   ended reply, or only for the calls that the agent has left to the frontend
 * @property {boolean} dismissesInterrupts whether a message cancels the interrupts of the turns that stay, too
 */

/**
 * @template {Version} [V=Version]
 * @typedef {Object} ThreadState what was read of the thread
 * @property {Thread} thread
 * @property {V} newest
 * @property {V} [shown] the branch that the frontend has got
 * @property {V} [followed] the branch that has the end of the list
 * @property {Json[]} [edited] the logged messages after the changes of `setMessages`, or with the rows of an app's
 *   table
 * @property {boolean} [isDeleted]
 * @property {Json[]} [calls] the tool history of the branch
 */

/**
 * @template {Version} [V=Version]
 * @typedef {Object} Plan
 * @property {string} [repeats] the run that already has what the list sends. Then no other run starts
 * @property {Queued[]} unqueued the queued runs to cancel, oldest first. After that, the list needs a new plan
 * @property {V} parent the branch that the run continues or changes
 * @property {Json[]} before the conversation before the new messages. Those that stay are the objects of
 *   `parent.logged`
 * @property {Json[]} results the results of the frontend's tools that the run brings
 * @property {Json[]} added the new messages
 * @property {boolean} replaces whether the newest branch loses turns. Their runs and interrupts are cancelled
 * @property {Branch["interrupts"]} dismissed the interrupts to cancel even if their turns stay
 */

/** The metadata key under which a queued message has the id of the user message before it in its list. */
export const followsKey = "runlog.follows";

export const isUser = (/** @type {Json} */ { role }) => role === "user";

/** Returns the last user message and all messages after it. */
export const lastTurnOf = (/** @type {Json[]} */ messages) =>
  messages.some(isUser) ? messages.slice(messages.findLastIndex(isUser)) : [];

/** Returns the messages of all queued runs. */
export const queuedIn = (/** @type {Thread} */ { queued = [] }) => queued.flatMap(({ messages }) => messages);

export const hasMessage = (/** @type {Json[]} */ messages, /** @type {unknown} */ id) =>
  messages.some((message) => message.id === id);
const textOf = (/** @type {Json} */ { content }) =>
  Array.isArray(content) ? content.map(({ text }) => text ?? "").join("") : content;

/**
 * Returns the parent of a list's run, its new messages, and what to cancel.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 * @returns {Plan<V>}
 */
export function planOf(list, state, rules) {
  const { thread, newest } = state;
  const queued = queuedIn(thread);
  // A message can be in both, because a run can take it from the queue between two reads.
  const isStillQueued = (/** @type {Json} */ { id }) =>
    hasMessage(queued, id) && !hasMessage(newest.branch.messages, id);

  // Decide which logged messages stay. A list that sends a queued message again changes only the queue, so all stay.
  const { parent, kept } = list.sending.some(({ id }) => hasMessage(queued, id))
    ? { parent: newest, kept: newest.logged }
    : cutOf(list, state, rules);
  const before = kept.filter((message) => !isStillQueued(message));
  const added = list.sending.filter((message) => !isStillQueued(message) && !hasMessage(before, message.id));

  // A tool result is sent only if the reply with its call (`caller`) stays, and if that call is the frontend's.
  const results = list
    .resultsFor(parent)
    .filter(({ caller, result }) => before.includes(caller) && maySendResult(result, parent, state, rules))
    .map(({ result }) => result);

  const isDismissed = (/** @type {Json} */ entry) =>
    rules.dismissesInterrupts || list.resume?.some(({ interruptId }) => interruptId === entry.interruptId);
  return {
    parent,
    before,
    results,
    added,
    // The newest branch loses turns if the run continues another branch, or if one of its messages does not stay.
    replaces: parent !== newest || newest.logged.some((message, i) => message !== before[i]),
    dismissed: [...new Set([...newest.branch.interrupts, ...parent.branch.interrupts])].filter(isDismissed),
    repeats: results.length === 0 ? runWithResult(list, state) : undefined,
    ...planQueue(list, state),
  };
}

/**
 * Finds the queued run that a list repeats, or those that it replaces. An edit also replaces the messages behind it.
 * @param {List} list
 * @param {ThreadState} state
 * @returns {{ repeats?: string, unqueued: Queued[] }}
 */
function planQueue(list, state) {
  const { queued = [] } = state.thread;
  // The list concerns the queue in two cases: its last message is queued already, or the user has removed a queued
  // message.
  const lastId = list.sending.at(-1)?.id;
  const queuedMessage = queuedIn(state.thread).find(({ id }) => id === lastId);
  const change = queuedMessage && list.compare(queuedMessage);
  const editedId = queuedMessage?.id ?? firstRemovedMessageId(list, state);
  const at = queued.findIndex(({ messages }) => hasMessage(messages, editedId));
  if (lastId === undefined || editedId === undefined || at < 0) return { unqueued: [] };
  // An unchanged message is a retry. A resent message needs another id for its reply, so only its own run is replaced.
  if (change === "same") return { repeats: queued[at].runId, unqueued: [] };
  if (change === "resent") return { unqueued: [queued[at]] };
  // The user has edited or removed a queued message. Its run is cancelled, and so are the later runs with messages.
  return { unqueued: queued.slice(at).filter(({ messages }) => messages.length > 0) };
}

/**
 * Returns the id of the oldest user message that a frontend has sent and then removed from its list. It returns
 * undefined unless the frontend's last run is queued.
 *
 * A queued message that the list lacks can also come from another tab. So this begins at the message of the frontend's
 * last run, and goes back through the messages that the same tab has sent before it (`followsKey`), as long as the list
 * lacks them.
 * @param {List} list
 * @param {ThreadState} known
 * @returns {string | undefined}
 */
function firstRemovedMessageId({ earlier, sending, shownRunId }, { thread, newest }) {
  const messages = [...newest.branch.messages, ...queuedIn(thread)];
  const posted = [...earlier, ...sending];
  let oldestRemovedId;
  let soughtId = thread.queued?.find(({ runId }) => runId === shownRunId)?.messages.findLast(isUser)?.id;
  for (const { id, metadata } of messages.reverse()) {
    if (soughtId !== undefined && id === soughtId && !hasMessage(posted, id)) {
      oldestRemovedId = id;
      soughtId = metadata?.[followsKey];
    }
  }
  return oldestRemovedId;
}

/**
 * Returns the branch that a list continues (`parent`), and the messages that stay before its new ones (`kept`).
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 */
function cutOf(list, state, rules) {
  const { newest, edited = newest.logged, isDeleted } = state;
  const returnPoint = list.sending.length > 0 ? returnPointOf(list, state, rules) : undefined;
  const { parent = newest, end } = returnPoint ?? {};
  // Usually the whole conversation stays. If the user has gone back, it stays up to that turn. An empty thread imports
  // the earlier messages of the list instead, unless it is empty because it was deleted.
  let messages = edited;
  if (end !== undefined) messages = parent.logged.slice(0, end);
  else if (newest.logged.length === 0 && !isDeleted) messages = list.oldChat?.() ?? edited;
  return { parent, kept: messages.slice(0, editIndexIn(messages, list)) };
}

/**
 * Returns the index of the logged message that the user has reworded, or whose reply is to be regenerated. The
 * conversation is cut there. It returns undefined if the list changes no logged message.
 *
 * A list that ends with an unchanged logged message means a regeneration. The exception is a list with decisions
 * (`resume`) whose message has no reply yet: it only cancels an interrupt.
 * @param {Json[]} messages
 * @param {List} list
 */
function editIndexIn(messages, { sending, resume }) {
  for (const message of sending) {
    const at = messages.findIndex(({ id }) => id === message.id);
    if (at < 0) continue;
    const regenerates =
      message === sending.at(-1) && (!resume?.length || messages.slice(at).some(({ role }) => role === "assistant"));
    if (regenerates || textOf(message) !== textOf(messages[at])) return at;
  }
  return undefined;
}

/**
 * If the user has gone back to an earlier turn, returns its branch (`parent`) and the index after it (`end`). It
 * returns undefined for a tab that is only behind other tabs.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 * @returns {{ parent?: V, end?: number } | undefined}
 */
function returnPointOf(list, state, { removesTurns }) {
  const { newest, followed } = state;
  const { sending, earlier } = list;
  if (removesTurns === "never") return undefined;
  // With "always", the end of the list decides, and all later turns are removed.
  if (removesTurns === "always") return followed && { parent: followed, end: list.endIn(followed.logged) };

  // With "ifShown", the list removes only turns that this frontend has loaded. If its last run is still queued, that
  // run has no branch. The newest branch then counts as loaded if the user has removed one of its messages.
  const shown = state.shown ?? (hasMessage(newest.logged, firstRemovedMessageId(list, state)) ? newest : undefined);
  // If the log has a message that is being sent, `editIndexIn` finds the position by its id, and no guess is needed.
  const isLocatedById = hasMessage(newest.logged, sending.at(-1)?.id) || editIndexIn(newest.logged, list) !== undefined;
  // Nothing is removed if the frontend has loaded no turn, or if it has only missed the last reply.
  if (!shown?.logged.some(isUser) || isLocatedById || hasMissedReply(list, shown, state)) return undefined;
  const lastUserMessage = earlier.findLast(isUser);
  // Without an earlier user message, the user has gone back to the start.
  if (!lastUserMessage) return { end: Math.max(0, newest.logged.findIndex(isUser)) };
  // The user's last turn is on the loaded branch, or else on the one that the search has found. If that turn ends the
  // loaded or the newest branch, the list only continues it.
  const parent = followed && list.endIn(shown.logged) === undefined ? followed : shown;
  const end = turnIn(parent.logged, lastUserMessage)?.end;
  const continues = end === parent.logged.length && (parent === shown || parent === newest);
  return end === undefined || continues ? undefined : { parent, end };
}

/**
 * Reports whether the frontend has only missed the last reply, for example after a lost connection, and has not removed
 * it. A reply with tool calls always counts as missed, because a model that forgets a call would make it again.
 * @param {List} list
 * @param {Version} shown
 * @param {ThreadState} known
 */
function hasMissedReply({ sending }, shown, { thread, newest }) {
  const [userMessage, ...reply] = lastTurnOf(shown.logged);
  // If the list lacks the last reply, it ends with [..., old user message, new user message]. Both are then in
  // `sending`. So a reply is absent only if the last loaded or the newest logged user message precedes the new one
  // there.
  const resendsUserMessage = hasMessage(sending.slice(0, -1), userMessage.id);
  const followsNewestUserMessage = newest.logged.findLast(isUser)?.id === sending.at(-2)?.id;
  if (!resendsUserMessage && !followsNewestUserMessage) return false;
  // If the frontend has loaded a finished reply with text, the user has removed it on purpose.
  const isRemoved =
    shown === newest && !thread.activeRun && reply.some(({ role, content }) => role === "assistant" && content);
  return !isRemoved || reply.some(({ toolCalls }) => toolCalls?.length);
}

/**
 * Returns the reply to a user message, and the index after it.
 * @param {Json[]} messages
 * @param {Json} userMessage
 */
export function turnIn(messages, userMessage) {
  // `start` is the index after the user message. It is 0 if that message is missing, and the result is then undefined.
  const start = messages.findIndex(({ id }) => id === userMessage.id) + 1;
  const next = messages.findIndex((message, i) => i >= start && isUser(message));
  const end = next < 0 ? messages.length : next;
  return start === 0 ? undefined : { reply: messages.slice(start, end), end };
}

/**
 * Reports whether the frontend may send the result of a tool call that has none. Not every such call is the frontend's:
 * a host may still be running it, or may have been cut off.
 * @param {Json} result
 * @param {Version} parent
 * @param {ThreadState} known
 * @param {Rules} rules
 */
function maySendResult({ toolCallId }, parent, { thread, newest, calls = [] }, { resultsForCalls }) {
  // With the rule "open", any call of an ended run qualifies.
  if (resultsForCalls === "open") return parent !== newest || thread.runs[0].ended;

  // The call must be in the tool history, and no result for it may wait in the queue.
  const call = calls.find((logged) => logged.toolCallId === toolCallId);
  if (!call || queuedIn(thread).some((message) => message.toolCallId === toolCallId)) return false;

  // A call with an interrupt needs a decision, and not a result.
  const interruptsOfRun = parent.branch.interrupts.filter(({ runId }) => runId === call.runId);
  const callIdsOfRun = calls.filter(({ runId }) => runId === call.runId).map((logged) => logged.toolCallId);
  // A later run can raise an interrupt about the call, too.
  const openInterrupts = parent.branch.interrupts.filter(({ status }) => status === "pending");
  const hasInterrupt = [...interruptsOfRun, ...openInterrupts].some(
    ({ interrupt }) => interrupt?.toolCallId && findCall(callIdsOfRun, interrupt.toolCallId) === toolCallId,
  );
  if (hasInterrupt) return false;

  // "pending" means that the run has ended and left the call to the frontend.
  if (call.status === "pending") return true;
  // A run that ends with interrupts does not mark its other calls as pending, so they count, too. The exception is an
  // approval of TanStack AI, which holds its own tools back until the decision.
  return (
    interruptsOfRun.length > 0 && interruptsOfRun.every(({ interrupt }) => interrupt?.metadata?.kind !== "approval")
  );
}

/**
 * Each open tab runs the frontend's tool, and posts its result. If another tab was faster, this returns the run that
 * already continues after the result at the end of the list.
 * @param {List} list
 * @param {ThreadState} known
 */
function runWithResult({ sending, earlier, resume, shownRunId }, { thread, newest }) {
  const [run] = thread.runs;
  const { toolCallId } = earlier.at(-1) ?? {};
  const sendsOnlyResult = sending.length === 0 && !resume?.length && toolCallId;
  const hasMissedRun = shownRunId && run && run.runId !== shownRunId;
  if (!sendsOnlyResult || !hasMissedRun) return undefined;
  // The newest turn must be the one of the list, and have that result. `asSent` removes the suffix with which the log
  // makes a reused call id unique.
  const turn = lastTurnOf(newest.logged);
  const isLogged =
    hasMessage(earlier, turn[0]?.id) && turn.some((message) => asSent(message.toolCallId ?? "") === asSent(toolCallId));
  // After a run that has failed, was cancelled or was lost, the result starts a new run.
  return isLogged && ["running", "waiting", "completed"].includes(run.status) ? run.runId : undefined;
}
