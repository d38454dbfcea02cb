// Converts AG-UI messages into UI messages of the AI SDK. AG-UI has a message for each text, reasoning and tool result.
// The SDK has one message for a whole reply, with parts that are grouped by model call. It calls such a group a step.
//
// The SDK also joins a tool call, its approval and its result into one part with a `state`. The log has them as a call,
// an interrupt and a tool message.
//
// A "mark" is the `metadata["ai-sdk"]` of a message or a call (event-metadata.js). It has the SDK's details, such as
// the model call and the position of a part. Messages that other frameworks have written have no marks.
import { findCall } from "../conversation/call-ids.js";
import { tryParseJson } from "../json.js";
import { isPart, markOf, resultState } from "./event-metadata.js";
/** @import { History } from "../types.js" */
/** @import { Mark } from "./event-metadata.js" */

/**
 * @typedef {{ id?: string, hasCalls: boolean, parts: Array<{ index: number, part: any }> }} ModelStep the parts of one
 *   model call
 */

/**
 * Where the parts of converted replies came from: `step` (the model call) for each `step-start` part, and `index` (the
 * position in that model call) for each other part. to-model-messages.js needs them to restore the order of a prompt.
 * @type {WeakMap<object, Mark>}
 */
export const partPositions = new WeakMap();

/**
 * The id that was chosen for the reply to a UI message. Frontends get these messages, so the id is not a property.
 * @type {WeakMap<object, string>}
 */
export const chosenReplyIds = new WeakMap();

/**
 * Returns the id of the reply to a message: the id that an app has chosen, or else one derived from the message's id.
 * @param {any} [userMessage] a UI message
 */
export const replyIdOf = (userMessage) => chosenReplyIds.get(userMessage) ?? `${userMessage?.id ?? "first"}-answer`;

/**
 * Returns a copy of a user message whose reply has this id.
 * @param {any} userMessage
 * @param {string | undefined} id
 */
export function withReplyId(userMessage, id) {
  const copy = { ...userMessage };
  if (id !== undefined) chosenReplyIds.set(copy, id);
  return copy;
}

/**
 * Reports whether a part belongs to a new model call. Marks name the model call. Without marks, a new one begins at the
 * first part after a tool call that is not a tool call itself.
 * @param {{ id?: string, hasCalls: boolean }} step the current one
 * @param {string | undefined} id the step in the part's mark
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
 *   1. A user or system message begins a draft, which is an unfinished UI message.
 *   2. Each text, reasoning and tool call becomes a part in the draft of a reply. `addPart` groups them by model call.
 *      A tool message gives no part, because `CallOutcomes` has put its result into the part of the call.
 *   3. At the end, `partsOfSteps` flattens the groups, and closes the calls that can get no result any more.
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
  const { messages, interrupts = [] } = Array.isArray(history) ? { messages: history, interrupts: [] } : history;
  const calls = new CallOutcomes(messages, interrupts);
  /**
   * Drafts of the UI messages. Each has its AG-UI messages in `sources`. A reply has `steps` instead of `parts`, and
   * any other message has the id for its reply in `chosen`.
   * @type {any[]}
   */
  const drafts = [];
  /** The reply that has made each call. */
  const callers = new Map();
  for (const message of messages) {
    const { id, role, content } = message;
    // The mark of a copied or imported reply has the id of its UI message in `answer`. The mark of a user message can
    // have the id for its reply in `answerId`.
    const { answer: replyId, answerId: chosen, metadata, providerMetadata } = markOf(message);
    if (role === "user" || role === "system" || role === "developer") {
      drafts.push({
        id,
        role: role === "user" ? role : "system",
        metadata,
        parts: userParts(content, providerMetadata),
        chosen,
        sources: [],
      });
    }
    for (const { from, part } of replyParts(message, calls)) {
      const last = drafts.at(-1);
      // A part continues the last reply, unless there is none, or the part's mark names another reply.
      const beginsReply = last?.role !== "assistant" || (replyId ?? last.id) !== last.id;
      if (beginsReply)
        drafts.push({
          id: replyId ?? last?.chosen ?? replyIdOf(last),
          role: "assistant",
          metadata,
          steps: [],
          sources: [],
        });
      addPart(drafts.at(-1).steps, markOf(from), part);
      if (part.toolCallId !== undefined) callers.set(part.toolCallId, drafts.at(-1));
    }
    // A tool result belongs to the reply with its call.
    const owner = callers.get(message.toolCallId) ?? drafts.at(-1);
    owner?.sources.push(message);
  }
  return new Map(
    drafts.map(({ steps, chosen, sources, ...message }, i) => {
      const isLast = i === drafts.length - 1;
      const uiMessage = steps
        ? defined({ ...message, parts: partsOfSteps(steps, isLast) })
        : withReplyId(defined(message), chosen);
      return [uiMessage, sources];
    }),
  );
}

/**
 * Returns the calls that were denied because the conversation went on, and that have no result in the log.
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
 * @param {any} content
 * @param {unknown} providerMetadata of a text
 */
function userParts(content, providerMetadata) {
  if (!Array.isArray(content)) return [defined({ type: "text", text: content ?? "", providerMetadata })];
  return content.flatMap(
    /** @returns {object[]} */ ({ type, text, source, metadata }) => {
      const { providerMetadata, providerReference } = markOf({ metadata });
      if (type === "text") return [defined({ type, text, providerMetadata })];
      if (source?.type !== "url" && source?.type !== "data") return [];
      const mediaType = source.mimeType ?? (type === "document" ? "application/octet-stream" : `${type}/*`);
      return [
        defined({
          type: "file",
          mediaType,
          filename: metadata?.filename,
          providerMetadata,
          providerReference,
          url: source.type === "url" ? source.value : `data:${mediaType};base64,${source.value}`,
        }),
      ];
    },
  );
}

/**
 * Yields the parts of a message, each with the message or call that has its mark.
 * @param {any} message
 * @param {CallOutcomes} calls
 */
function* replyParts(message, calls) {
  const { id, role, content, toolCalls } = message;
  const { providerMetadata, citations } = markOf(message);
  if (role === "reasoning")
    yield { from: message, part: { type: "reasoning", id, text: content, providerMetadata, state: "done" } };
  if (role === "activity" && isPart(message)) yield { from: message, part: content };
  if (role !== "assistant") return;
  if (content || providerMetadata)
    yield { from: message, part: { type: "text", text: content ?? "", providerMetadata, citations, state: "done" } };
  for (const call of toolCalls ?? []) yield { from: call, part: calls.partOf(call) };
}

/**
 * Adds a part to the last model call of a reply, or to a new one.
 * @param {ModelStep[]} steps
 * @param {Mark} mark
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
 * Returns the parts of a reply, with a `step-start` before each model call. Open tool calls are closed, except in the
 * last model call of the conversation, where they can still get a result or a decision.
 * @param {ModelStep[]} steps
 * @param {boolean} isLast
 */
function partsOfSteps(steps, isLast) {
  const withPosition = (/** @type {object} */ part, /** @type {Mark} */ position) => {
    partPositions.set(part, position);
    return part;
  };
  return steps.flatMap(({ id, parts }, i) => {
    const canWait = isLast && i === steps.length - 1;
    return [
      withPosition({ type: "step-start" }, { step: id }),
      ...parts
        .sort((a, b) => a.index - b.index)
        .map(({ part, index }) => withPosition(defined(canWait ? part : closed(part)), { index })),
    ];
  });
}

/**
 * Closes a call for which no result can come any more: it is denied or has failed. Other parts stay as they are. So
 * does a call that the provider executes, unless it was denied, because its result can come in a later model call.
 * @param {any} part
 */
function closed(part) {
  const { toolCallId, state, approval, providerExecuted } = part;
  if (toolCallId === undefined || state.startsWith("output") || (providerExecuted && approval?.approved !== false))
    return part;
  if (approval && !approval.approved)
    return { ...part, state: "output-denied", approval: { ...approval, approved: false } };
  return { ...part, state: "output-error", errorText: "This call has no result. It may have had an effect." };
}

/** Knows the result and the approval of each call of a conversation. */
class CallOutcomes {
  #results;
  /** @type {Map<string | undefined, History["interrupts"][number]>} */
  #interrupts = new Map();

  /**
   * @param {History["messages"]} messages
   * @param {History["interrupts"]} interrupts
   */
  constructor(messages, interrupts) {
    this.#results = new Map(
      messages.filter(({ role }) => role === "tool").map((message) => [message.toolCallId, message]),
    );
    const ids = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id);
    for (const entry of interrupts) {
      if (entry.interrupt?.toolCallId) this.#interrupts.set(findCall(ids, entry.interrupt.toolCallId), entry);
    }
  }

  /**
   * Returns the UI part for a tool call, with its approval and its result.
   * Its `state` is:
   *   - Without a result: `input-available` if the call has no interrupt, `approval-requested` if its interrupt is
   *     pending, and otherwise `approval-responded`.
   *   - With a result: `output-available`, `output-error` or `output-denied`, as the result says.
   * @param {any} call
   */
  partOf(call) {
    const {
      id: toolCallId,
      function: { name, arguments: args },
    } = call;
    const {
      providerMetadata,
      providerExecuted = call.metadata?.providerTool,
      dynamic,
      title,
      toolMetadata,
    } = markOf(call);
    const result = this.#results.get(toolCallId);
    const entry = this.#interrupts.get(toolCallId);

    // A tool's schema can transform the arguments that the model has sent. The mark of an interrupt then has the
    // `input` after that, and `inputSchemaInput` is the one before. If an approver has edited the call, its own
    // arguments count.
    const sent = tryParseJson(args) ?? {};
    const { input = sent, inputSchemaInput = sent } = markOf(call).edited ? {} : markOf(entry?.interrupt);
    const isTransformed = entry && JSON.stringify(input) !== JSON.stringify(inputSchemaInput);
    const approval = entry && approvalOf(entry, isTransformed ? inputSchemaInput : undefined);
    const part = {
      ...(dynamic ? { type: "dynamic-tool", toolName: name } : { type: `tool-${name}` }),
      toolCallId,
      input,
      providerExecuted,
      title,
      toolMetadata,
      callProviderMetadata: providerMetadata,
      resultProviderMetadata: markOf(result).providerMetadata,
    };

    // Add the state. A denied call always needs an `approval`. If it had no interrupt, the approval gets the id of the
    // call.
    if (!result) return { ...part, approval, state: stateWithoutResult(approval) };
    const outcome = resultState(result);
    if (outcome.state !== "output-denied")
      return { ...part, ...outcome, approval: approval?.approved ? approval : undefined };
    return {
      ...part,
      ...outcome,
      approval: defined({
        id: toolCallId,
        ...approval,
        approved: false,
        reason: approval?.reason ?? tryParseJson(result.content)?.reason,
      }),
    };
  }
}

/** @param {object | undefined} approval */
function stateWithoutResult(approval) {
  if (!approval) return "input-available";
  return "approved" in approval ? "approval-responded" : "approval-requested";
}

/**
 * Returns the `approval` field of a part, from the interrupt about its call.
 * @param {History["interrupts"][number]} asked
 * @param {unknown} inputSchemaInput what the model has sent, if the schema of the tool has changed it
 * @returns {{ id: string, approved?: boolean, reason?: string }}
 */
function approvalOf({ interruptId, interrupt, status, response }, inputSchemaInput) {
  const payload = /** @type {any} */ (response);
  const decision = status !== "pending" && {
    approved: status === "resolved" && payload?.approved === true,
    reason: payload?.reason,
  };
  return defined({
    id: interruptId,
    requestReason: interrupt.message,
    signature: markOf(interrupt).signature,
    inputSchemaInput,
    ...decision,
  });
}

/**
 * Returns an object without its undefined properties.
 * @template {object} T
 * @param {T} object
 * @returns {T}
 */
export const defined = (object) =>
  /** @type {T} */ (Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined)));

/**
 * Returns the frontend's part for a call of the log.
 * @param {any[]} parts of the frontend
 * @param {any} part of the log
 */
export function sameCall(parts, { toolCallId }) {
  const id = findCall(
    parts.flatMap((shown) => shown.toolCallId ?? []),
    toolCallId,
  );
  return id === undefined ? undefined : parts.findLast((shown) => shown.toolCallId === id);
}
