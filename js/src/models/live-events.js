// The durable fetch gives the provider's library a reply only when the whole reply is stored. Readers of the run should
// not wait that long. So this file turns the pieces of a reply into AG-UI events while they arrive.
//
// One reply can become several messages. For example, reasoning, a text, a web search by the provider and another text
// become three: the reasoning, the first text with the search as its tool call, and the second text.
import { callEvents } from "../events.js";
/** @import { Attempt, Json, Piece } from "../types.js" */

/**
 * @typedef {Object} CurrentMessage the newest message of the reply
 * @property {string} id
 * @property {string} kind TEXT or REASONING
 * @property {unknown} [block] the provider's content block from which its text comes
 * @property {boolean} [isClosed] whether a built-in tool call follows its text, so that later text needs a new message
 */

/** Writes one reply of a model into the conversation. */
export class LiveEvents {
  /**
   * The attempt of the model call's step, through which all events are written. `say` streams text to readers at once,
   * `endWith` sets the metadata of a message's END event, and `emit` adds events that are stored with the record.
   */
  #attempt;
  #messageCount = 0;
  /** @type {CurrentMessage | undefined} */
  #current;
  /**
   * The ids of the messages with Anthropic's thinking, by the signature (or the redacted data) of that thinking.
   * @type {Map<unknown, string>}
   */
  #thinkingIds = new Map();
  /**
   * The ids of the messages that are reserved for built-in tool calls, oldest first. A built-in tool is one that the
   * provider defines, such as its web search.
   * @type {string[]}
   */
  #reservedIds = [];
  /** The content blocks that have a reserved message. A stream can announce the same tool call several times. */
  #reservedBlocks = new Set();
  /**
   * Returns what a stream has brought so far, as the body of a reply. reply-reading.js sets it.
   * @type {(() => Json) | undefined}
   */
  bodySoFar;

  /** @param {Attempt} attempt */
  constructor(attempt) {
    this.#attempt = attempt;
  }

  /**
   * Writes the next piece of the reply: some text or reasoning, or the position of a built-in tool call (kind TOOL).
   * Anthropic's signatures and redacted thinking are stored too, because later prompts must send them back.
   * @param {Piece} piece
   */
  stream({ kind, block, text, signature, redacted }) {
    if (kind === "TOOL") {
      this.#reserveMessageForBuiltInCall(block);
      return;
    }
    const delta = typeof text === "string" ? text : "";
    if (!delta && !signature && !redacted) return;

    const id = this.#messageIdFor(kind, block);
    this.#attempt.say(kind, id, delta, redactedMetadataOf(redacted));
    if (signature || redacted) this.#thinkingIds.set(signature || redacted, id);
    if (signature)
      this.#attempt.emit({
        type: "REASONING_ENCRYPTED_VALUE",
        subtype: "message",
        entityId: id,
        encryptedValue: signature,
      });
  }

  /**
   * Writes the calls of the program's tools. Call it after all text of the reply.
   * @param {Required<import("./api-format.js").Call>[]} calls
   */
  emitToolCalls(calls) {
    const parentMessageId = this.#parentIdForToolCall();
    for (const { id, name, args } of calls)
      this.#attempt.emit(...callEvents({ parentMessageId, toolCallId: id, toolCallName: name, args }));
  }

  /**
   * Adds metadata to the end event of each message with Anthropic's thinking.
   * @param {Map<unknown, Record<string, string>>} metadata by the signature of the thinking
   */
  addThinkingMetadata(metadata) {
    for (const [signature, id] of this.#thinkingIds) this.#attempt.endWith(id, { ...metadata.get(signature) });
  }

  /** Returns the id of the parent message for the next built-in tool call, and uses up its reservation. */
  takeParentIdForBuiltInCall() {
    return this.#reservedIds.shift() ?? this.#parentIdForToolCall();
  }

  /** Allocates the id of another message of the reply. */
  newMessageId() {
    this.#messageCount++;
    return `${this.#attempt.id}-${this.#messageCount}`;
  }

  /**
   * Returns the id of the current message if a piece continues it. Otherwise it begins a new message.
   * @param {string} kind
   * @param {unknown} block
   */
  #messageIdFor(kind, block) {
    const current = this.#current;
    if (current && !current.isClosed && current.kind === kind && current.block === block) return current.id;
    this.#current = { id: this.newMessageId(), kind, block };
    return this.#current.id;
  }

  /**
   * Reserves the parent message of a built-in tool call. The events of the call are written only when the reply is
   * complete. The reservation keeps the call between the text before it and the text after it.
   * @param {unknown} block without it, each announcement counts as another call
   */
  #reserveMessageForBuiltInCall(block) {
    if (block !== undefined && block !== null) {
      if (this.#reservedBlocks.has(block)) return;
      this.#reservedBlocks.add(block);
    }
    const id = this.#parentIdForToolCall();
    this.#current = { id, kind: "TEXT", isClosed: true };
    this.#reservedIds.push(id);
    this.#attempt.say("TEXT", id, ""); // begins the message, if it is new
  }

  /** Returns the id of the current message if that is a text, or else a new id. Reasoning cannot have tool calls. */
  #parentIdForToolCall() {
    return this.#current?.kind === "TEXT" ? this.#current.id : this.newMessageId();
  }
}

/**
 * Redacted thinking has no text, only encrypted data. That data goes into the metadata field that the AI SDK uses.
 * @param {string | undefined} redactedData
 */
const redactedMetadataOf = (redactedData) =>
  redactedData ? { "ai-sdk": { providerMetadata: { anthropic: { redactedData } } } } : undefined;
