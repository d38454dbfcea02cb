// Converts AG-UI messages into UI messages of the AI SDK. AG-UI has a message for each text, reasoning and tool result.
// The SDK has one message for a whole reply, with parts that are grouped by model call. It calls such a group a step.
//
// The SDK fields (event-metadata.js) have the model call and the position of a part. Messages that other frameworks
// have written lack them. In stored names and ids, "answer" means a reply.
import { sdkFieldsOf } from "./event-metadata.js";
import { replyIdOf, withReplyId } from "../replies/reply-identity.js";
import { CallOutcomes, withFinalState } from "./tool-call-parts.js";
import { userParts, replyParts, defined } from "./ui-message-parts.js";
/** @import { History } from "../../types.js" */
/** @import { SdkFields } from "./event-metadata.js" */

/**
 * @typedef {{ id?: string, hasCalls: boolean, parts: Array<{ index: number, part: any }> }} ModelStep the parts of one
 *   model call
 */

/**
 * @typedef {Object} Draft an unfinished UI message
 * @property {string} id
 * @property {string} role
 * @property {unknown} metadata
 * @property {any[]} sources the AG-UI messages that it is made of
 * @property {ModelStep[]} [steps] the content of a reply
 * @property {any[]} [parts] the content of any other message
 * @property {string} [answerId] the id that an app has chosen for the reply to this message
 */

/**
 * Where the parts of converted replies came from: `step` (the model call) for each `step-start` part, and `index` (the
 * position in that model call) for each other part. to-model-messages.js needs them to restore the order of a prompt.
 * @type {WeakMap<object, SdkFields>}
 */
export const partPositions = new WeakMap();

/**
 * Reports whether a part belongs to a new model call. The SDK fields name the model call. Without them, a new one
 * begins at the first part after a tool call that is not a tool call itself.
 * @param {{ id?: string, hasCalls: boolean }} step the current one
 * @param {string | undefined} id the step in the part's SDK fields
 * @param {boolean} isCall
 */
export const beginsStep = (step, id, isCall) => step.id !== id || (id === undefined && step.hasCalls && !isCall);

/**
 * Returns the messages for `useChat`. Everything between two user messages is one reply.
 * @param {History | any[]} history
 * @returns {any[]}
 */
export const toUIMessages = (history) => [...sourcedMessages(history).keys()];

/**
 * Returns each UI message with the messages of the log that it is made of.
 *
 * For example, the log has the user message u1, an assistant message m1 with the call c1, the result of c1, and an
 * assistant message m2 with a text. That gives two UI messages:
 *
 *   u1          parts: text                                           sources: u1
 *   u1-answer   parts: step-start, c1 with output, step-start, text   sources: m1, the result, m2
 * @param {History | any[]} history
 * @returns {Map<any, any[]>}
 */
export function sourcedMessages(history) {
  /** @type {Pick<History, "messages"> & Partial<History>} */
  const {
    messages,
    interrupts = [],
    pendingToolCallIds = [],
  } = Array.isArray(history) ? { messages: history } : history;
  const calls = new CallOutcomes(messages, interrupts);
  /** @type {Draft[]} */
  const drafts = [];
  /** @type {Map<string, Draft>} */
  const repliesByCallId = new Map();
  for (const message of messages) {
    if (["user", "system", "developer"].includes(message.role)) drafts.push(userDraft(message));
    for (const { origin, part } of replyParts(message, calls)) {
      const reply = replyDraftFor(message, drafts);
      addPart(reply.steps, sdkFieldsOf(origin), part);
      if (part.toolCallId !== undefined) repliesByCallId.set(part.toolCallId, reply);
    }
    // A tool result gives no part of its own, and belongs to the reply with its call.
    const owner = repliesByCallId.get(message.toolCallId) ?? drafts.at(-1);
    owner?.sources.push(message);
  }
  return new Map(
    drafts.map(({ steps, answerId, sources, ...message }, i) => {
      const isLast = i === drafts.length - 1;
      const uiMessage = steps
        ? defined({ ...message, parts: partsOfSteps(steps, isLast, pendingToolCallIds) })
        : withReplyId(defined(message), answerId);
      return [uiMessage, sources];
    }),
  );
}

/**
 * @param {any} message of a user, or a system message
 * @returns {Draft}
 */
function userDraft(message) {
  const { id, role, content } = message;
  const { answerId, metadata, providerMetadata } = sdkFieldsOf(message);
  const parts = userParts(content, providerMetadata);
  return { id, role: role === "user" ? role : "system", metadata, parts, answerId, sources: [] };
}

/**
 * Returns the reply that gets the parts of a message. It adds a new one if the last draft is no reply, or if the
 * message names another reply. A message names its reply if it was imported, or copied to a new branch.
 * @param {any} message
 * @param {Draft[]} drafts
 */
function replyDraftFor(message, drafts) {
  const { answer: replyId, metadata } = sdkFieldsOf(message);
  const last = drafts.at(-1);
  if (last?.role !== "assistant" || (replyId ?? last.id) !== last.id) {
    const id = replyId ?? last?.answerId ?? replyIdOf(last);
    drafts.push({ id, role: "assistant", metadata, steps: [], sources: [] });
  }
  return /** @type {Required<Draft>} */ (drafts.at(-1));
}

/**
 * Returns the calls that were denied because the conversation went on, and that have no result in the log.
 * history-to-prompt.js needs their ids for the prompt.
 * @param {History} history
 * @returns {string[]}
 */
export function implicitlyDeniedCalls(history) {
  const idsWithResult = new Set(history.messages.map(({ toolCallId }) => toolCallId));
  return toUIMessages(history)
    .flatMap(({ parts }) => parts)
    .filter(({ state, toolCallId }) => state === "output-denied" && !idsWithResult.has(toolCallId))
    .map(({ toolCallId }) => toolCallId);
}

/**
 * Adds a part to the last model call of a reply, or to a new one.
 * @param {ModelStep[]} steps
 * @param {SdkFields} sdkFields
 * @param {any} part
 */
function addPart(steps, { step: id, index = 0 }, part) {
  const isCall = part.toolCallId !== undefined;
  let step = steps.at(-1);
  if (!step || beginsStep(step, id, isCall)) {
    step = { id, hasCalls: false, parts: [] };
    steps.push(step);
  }
  step.hasCalls ||= isCall;
  step.parts.push({ index, part });
}

/**
 * Returns the parts of a reply, with a `step-start` before each model call. Open tool calls are closed, unless they can
 * still get a result or a decision: those in the last model call of the conversation, and those of the frontend.
 * @param {ModelStep[]} steps
 * @param {boolean} isLast
 * @param {string[]} pendingIds the calls that wait for the frontend
 */
function partsOfSteps(steps, isLast, pendingIds) {
  const withPosition = (/** @type {object} */ part, /** @type {SdkFields} */ position) => {
    partPositions.set(part, position);
    return part;
  };
  return steps.flatMap(({ id, parts }, i) => {
    const canWait = (/** @type {any} */ { toolCallId }) =>
      (isLast && i === steps.length - 1) || pendingIds.includes(toolCallId);
    return [
      withPosition({ type: "step-start" }, { step: id }),
      ...parts
        .sort((a, b) => a.index - b.index)
        .map(({ part, index }) => withPosition(defined(canWait(part) ? part : withFinalState(part)), { index })),
    ];
  });
}
