// Turns the reply of a model into AG-UI events while it arrives, so that readers see it live.
import { callEvents } from "../events.js";
/** @import { Attempt, Piece } from "../types.js" */

/** Writes one reply of a model into the conversation. */
export class LiveEvents {
  #attempt;
  /**
   * The ids of the messages with Anthropic's thinking, by signature.
   * @type {Map<unknown, string>}
   */
  #signed = new Map();
  #messages = 0;
  /** @type {{ id: string, kind: string, block: unknown } | undefined} */
  #last;
  /**
   * The messages that have the calls of built-in tools, in their order.
   * @type {string[]}
   */
  #parents = [];
  /** The blocks of these calls. */
  #tools = new Set();

  /** @param {Attempt} attempt */
  constructor(attempt) {
    this.#attempt = attempt;
  }

  /**
   * Streams a piece. Signatures and redacted thinking go where the export for Anthropic looks for them.
   * @param {Piece} piece
   */
  stream({ kind, block, text, signature, redacted }) {
    if (kind === "TOOL") return this.#reserveMessage(block ?? {});
    const delta = typeof text === "string" ? text : "";
    if (!delta && !signature && !redacted) return;
    if (this.#last?.kind !== kind || this.#last.block !== block) this.#last = { id: this.nextId(), kind, block };
    const { id } = this.#last;
    this.#attempt.say(
      kind,
      id,
      delta,
      redacted ? { "ai-sdk": { providerMetadata: { anthropic: { redactedData: redacted } } } } : undefined,
    );
    if (signature || redacted) this.#signed.set(signature || redacted, id);
    if (signature)
      this.#attempt.emit({
        type: "REASONING_ENCRYPTED_VALUE",
        subtype: "message",
        entityId: id,
        encryptedValue: signature,
      });
  }

  /**
   * Adds the tool calls of the reply, after all its text.
   * @param {Required<import("./wire.js").Call>[]} calls
   */
  call(calls) {
    const parentMessageId = this.#parent();
    for (const { id, name, args } of calls)
      this.#attempt.emit(...callEvents({ parentMessageId, toolCallId: id, toolCallName: name, args }));
  }

  /**
   * Adds metadata to Anthropic's thinking.
   * @param {Map<unknown, Record<string, string>>} metadata by signature
   */
  sign(metadata) {
    for (const [signature, id] of this.#signed) this.#attempt.endWith(id, { ...metadata.get(signature) });
  }

  /** Returns the id of the message for the next call of a built-in tool. */
  parentOfBuiltIn() {
    return this.#parents.shift() ?? this.#parent();
  }

  /**
   * Reserves the message for the call of a built-in tool now, because the call itself comes only with the record. Later
   * text begins another message.
   * @param {unknown} block
   */
  #reserveMessage(block) {
    if (this.#tools.has(block)) return;
    this.#tools.add(block);
    this.#last = { id: this.#parent(), kind: "TEXT", block: "ended" };
    this.#parents.push(this.#last.id);
    this.#attempt.say("TEXT", this.#last.id, "");
  }

  #parent() {
    return this.#last?.kind === "TEXT" ? this.#last.id : this.nextId();
  }

  /** Returns the id for a further message of the reply. */
  nextId() {
    return `${this.#attempt.id}-${++this.#messages}`;
  }
}
