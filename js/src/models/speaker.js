import { callEvents } from "../steps/events.js";
import { signedAfterKey, signedWithKey } from "./thinking.js";

/** Speaker writes one answer of a model into the conversation. */
export class Speaker {
  #attempt;
  #signed;
  #messages = 0;
  /** @type {{ id: string, kind: string, block: unknown } | undefined} */
  #last;

  /**
   * @param {import("../steps/attempt.js").Attempt} attempt
   * @param {{ messages: string, setup: string }} [signed] for Anthropic: the digests of the request
   */
  constructor(attempt, signed) {
    this.#signed = signed;
    this.#attempt = attempt;
  }

  get hasSpoken() {
    return this.#last !== undefined;
  }

  /**
   * say streams a piece. Signatures and redacted thinking go where the export for Anthropic looks for them.
   * @param {import("./format.js").Piece} piece
   */
  say({ kind, block, text, signature, redacted }) {
    const delta = typeof text === "string" ? text : "";
    if (!delta && !signature && !redacted) return;
    if (this.#last?.kind !== kind || this.#last.block !== block) this.#last = { id: this.#nextId(), kind, block };
    const { id } = this.#last;
    this.#attempt.say(kind, id, delta, kind === "REASONING" ? this.#metadataOf(block, redacted) : undefined);
    if (signature) this.#attempt.emit({ type: "REASONING_ENCRYPTED_VALUE", subtype: "message", entityId: id, encryptedValue: signature });
  }

  /**
   * call adds the calls of the answer after all that was said.
   * @param {Required<import("./format.js").Call>[]} calls
   */
  call(calls) {
    const parentMessageId = this.#last?.kind === "TEXT" ? this.#last.id : this.#nextId();
    for (const { id, name, args } of calls) this.#attempt.emit(...callEvents({ parentMessageId, toolCallId: id, toolCallName: name, args }));
  }

  /**
   * @param {unknown} block
   * @param {string | undefined} redactedData
   */
  #metadataOf(block, redactedData) {
    if (!this.#signed) return undefined;
    // Thinking after a block that the conversation lacks, such as a search of the provider, fits no history.
    const signedAfter = block === this.#messages - 1 ? this.#signed.messages : "none";
    return { [signedAfterKey]: signedAfter, [signedWithKey]: this.#signed.setup, ...(redactedData && { "ai-sdk": { providerMetadata: { anthropic: { redactedData } } } }) };
  }

  #nextId() {
    return `${this.#attempt.id}-${++this.#messages}`;
  }
}
