// Writes the reply of one model call into the conversation, from the chunks (AG-UI events) that TanStack's `chat`
// yields after its middleware. Texts and reasoning are streamed live. All other chunks wait until the step ends. An
// *adapter* is TanStack's client for one model provider.
//
// The recorder writes through the step's `Attempt`. `say` streams text to readers at once, `endWith` sets the metadata
// of a message's END event, and `emit` adds events that are stored with the step's record.
import { callEvents } from "../events.js";
import { canonicalJson, isObject, tryParseJson } from "../json.js";
import { longText } from "../records/text-deduplication.js";
import { providerResultEvent } from "./provider-call-results.js";
import { ReplyLayout } from "./reply-layout.js";
/** @import { Attempt } from "../types.js" */

export class ReplyRecorder {
  #attempt;
  /** The message that gets the tool calls. */
  #parentMessageId;
  /** @type {Map<string, Parameters<typeof callEvents>[0] & { args: string }>} */
  #calls = new Map();
  /**
   * The chunks that are neither text nor tool calls.
   * @type {any[]}
   */
  #otherChunks = [];
  /** The order of reasoning, texts and tool calls, which the transcript does not keep. */
  #layout = new ReplyLayout();
  /**
   * The ids of the messages with text, each with the metadata of its END. That is undefined before the END has come.
   * @type {Map<string, object | undefined>}
   */
  #texts = new Map();
  /**
   * The ids of the messages with reasoning, in the order in which they have begun.
   * @type {string[]}
   */
  #reasoningIds = [];
  /**
   * The ids of the calls whose arguments are complete.
   * @type {Set<string>}
   */
  #endedIds = new Set();

  /** @param {Attempt} attempt */
  constructor(attempt) {
    this.#attempt = attempt;
    this.#parentMessageId = attempt.id;
    attempt.finishedProviderCalls = () => this.#finishedProviderCalls();
  }

  /** @param {any} chunk */
  add(chunk) {
    const { type, toolCallId } = chunk;
    const call = this.#calls.get(toolCallId);
    switch (type) {
      case "TEXT_MESSAGE_START":
      case "TEXT_MESSAGE_CONTENT":
      case "TEXT_MESSAGE_END":
        return this.#addText(chunk);
      case "REASONING_MESSAGE_START":
      case "REASONING_MESSAGE_CONTENT":
      case "REASONING_MESSAGE_END":
        return this.#addReasoning(chunk);
      case "REASONING_ENCRYPTED_VALUE":
        return this.#addSignature(chunk);
      case "REASONING_START":
      case "REASONING_END":
        // Drop these. They should enclose the reasoning, but that is streamed live, and they would be stored after it.
        return;
      case "TOOL_CALL_START":
        if (!call) this.#startCall(chunk);
        return;
      case "TOOL_CALL_ARGS":
        if (call) call.args += chunk.delta;
        return;
      case "TOOL_CALL_END":
        this.#endedIds.add(toolCallId);
        if (call) call.args = finalArguments(call.args, chunk);
        return;
      default:
        this.#otherChunks.push(chunk);
    }
  }

  /** @param {any} chunk */
  #addText(chunk) {
    const { delta, metadata } = chunk;
    const messageId = this.#uniqueId(chunk.messageId);
    this.#parentMessageId = messageId;
    this.#stream("TEXT", messageId, chunk);
    if (isContent(chunk)) this.#layout.add({ type: "text", of: messageId, length: delta.length });
    const hasText = delta || this.#texts.has(messageId);
    if (hasText) this.#texts.set(messageId, endsMessage(chunk) ? metadata : undefined);
  }

  /** @param {any} chunk */
  #addReasoning(chunk) {
    const messageId = this.#uniqueId(chunk.messageId);
    if (!this.#reasoningIds.includes(messageId)) this.#reasoningIds.push(messageId);
    this.#stream("REASONING", messageId, chunk);
    this.#layout.add({ type: "thinking", of: messageId });
  }

  /**
   * @param {"TEXT" | "REASONING"} kind
   * @param {string} messageId
   * @param {any} chunk
   */
  #stream(kind, messageId, chunk) {
    const { delta, metadata } = chunk;
    this.#attempt.say(kind, messageId, isContent(chunk) ? delta : "", metadata);
    if (endsMessage(chunk) && metadata) this.#attempt.endWith(messageId, metadata);
  }

  /** @param {any} chunk */
  #startCall(chunk) {
    const { toolCallId, toolCallName, metadata } = chunk;
    const parentMessageId = chunk.parentMessageId ? this.#uniqueId(chunk.parentMessageId) : this.#parentMessageId;
    this.#layout.add({ type: "tool-call", of: parentMessageId });
    this.#calls.set(toolCallId, { parentMessageId, toolCallId, toolCallName, args: "", metadata });
  }

  /**
   * Keeps one copy of a signature, which is the encrypted value that a provider sends with its reasoning. Adapters
   * repeat it, and an append has room for only one large event.
   * @param {any} chunk
   */
  #addSignature(chunk) {
    const { type, subtype, encryptedValue } = chunk;
    const entityId = subtype === "message" ? this.#signedMessageId(chunk.entityId) : chunk.entityId;
    this.#otherChunks = this.#otherChunks.filter((other) => other.type !== type || other.entityId !== entityId);
    // A long signature that the metadata of its tool call has already is not stored again.
    const isInCall =
      encryptedValue?.length > longText && this.#calls.get(entityId)?.metadata?.thoughtSignature === encryptedValue;
    if (!isInCall) this.#otherChunks.push({ ...chunk, entityId });
  }

  /**
   * Returns the message that a signature belongs to. Before version 1 of TanStack AI, a signature names a STEP_FINISHED
   * and no message. `chat` gives it to the newest reasoning, so the transcript must do the same.
   * @param {string} entityId
   */
  #signedMessageId(entityId) {
    const namedId = this.#uniqueId(entityId);
    const isMessage = this.#reasoningIds.includes(namedId) || this.#texts.has(namedId);
    return isMessage ? namedId : (this.#reasoningIds.at(-1) ?? namedId);
  }

  /**
   * Returns the events of each tool that the provider has finished. An adapter sends such a result as a chunk of the
   * reply, or else in the metadata of the call.
   */
  #finishedProviderCalls() {
    const results = this.#otherChunks.filter(({ type }) => type === "TOOL_CALL_RESULT");
    return [...this.#calls.values()].flatMap((call) => {
      const { toolCallId: id, metadata } = call;
      const result = results.findLast(({ toolCallId }) => toolCallId === id);
      if (result) return [[...callEvents(call), result]];
      if (!metadata?.providerExecuted || !this.#endedIds.has(id)) return [];
      return [[...callEvents(call), providerResultEvent(id, metadata)]];
    });
  }

  /**
   * Emits the tool calls and the other chunks, and stores the layout.
   * @param {any} [finished] the last chunk of the adapter
   */
  end(finished) {
    const layout = this.#layout.metadata(finished?.metadata?.tanstack);
    // The first text carries the layout. Without a text, the first call does.
    const [firstText] = this.#texts;
    const [firstCall] = this.#calls.values();
    if (layout && firstText) {
      const [messageId, metadata] = firstText;
      this.#attempt.endWith(messageId, { ...metadata, ...layout });
    } else if (layout && firstCall) {
      firstCall.metadata = { ...firstCall.metadata, ...layout };
    }
    this.#attempt.emit(...[...this.#calls.values()].flatMap(callEvents), ...this.#otherChunks);
  }

  /**
   * Makes a message id unique, by appending the id of the attempt. TanStack reads the beginning of some ids, so that
   * part stays.
   * @param {string} id
   */
  #uniqueId(id) {
    return `${id}-${this.#attempt.id}`;
  }
}

/**
 * Returns the arguments that `chat` gives a call. Its TOOL_CALL_END can correct the streamed ones, or be the only chunk
 * that has them. From version 1 of TanStack AI on, it has them as a text. Before, it has only the parsed `input`.
 * @param {string} streamed
 * @param {any} end
 */
function finalArguments(streamed, end) {
  const { args, input = end.input } = end.metadata?.tanstack ?? {};
  if (typeof args === "string") return args;
  if (!isObject(input)) return streamed;
  const parsed = tryParseJson(streamed);
  // An adapter sends an empty input for arguments that it cannot parse. A call that was cut off must not look complete.
  if (parsed === undefined && Object.keys(input).length === 0) return streamed;
  // The streamed text is more exact than its value, for example in a long number.
  return canonicalJson(parsed) === canonicalJson(input) ? streamed : JSON.stringify(input);
}

const isContent = (/** @type {{ type: string }} */ { type }) => type.endsWith("_CONTENT");
const endsMessage = (/** @type {{ type: string }} */ { type }) => type.endsWith("_END");
