// Translates the texts and the reasoning in the AI SDK's UI message stream into AG-UI events. For example, the chunks
// `text-start`, `text-delta` and `text-end` become TEXT_MESSAGE_START, TEXT_MESSAGE_CONTENT and TEXT_MESSAGE_END.
//
// A "step" is here the SDK's word for one model call. The SDK can discard the current step with a `reset-step` chunk,
// which leads to `withdrawStep`.
import { withdrawal } from "../../events.js";
import { metadataOf } from "../messages/event-metadata.js";

/**
 * @typedef {{ kind: import("../../events.js").Kind, messageId: string, open: boolean, providerMetadata?: object,
 *   citations?: object[] }} Text
 */

export class TextTranslator {
  #runId;
  #textCount = 0;
  /**
   * By their type and the SDK's id.
   * @type {Map<string, Text>}
   */
  #openTexts = new Map();
  /**
   * The texts of the current step, open or not.
   * @type {Text[]}
   */
  #textsOfStep = [];

  /** @param {string} runId */
  constructor(runId) {
    this.#runId = runId;
  }

  /** @param {any} chunk */
  *start(chunk) {
    yield* this.#close(keyOf(chunk)); // providers use the same id in each step, and not all of them end it
    const kind = chunk.type.startsWith("text") ? "TEXT" : "REASONING";
    /** @type {Text} */
    const text = {
      kind,
      messageId: `${this.#runId}:${++this.#textCount}`,
      open: true,
      providerMetadata: chunk.providerMetadata,
    };
    this.#openTexts.set(keyOf(chunk), text);
    this.#textsOfStep.push(text);
    yield startOf(text);
  }

  /** @param {any} chunk */
  *addDelta(chunk) {
    if (!this.#openTexts.has(keyOf(chunk))) yield* this.start(chunk);
    const text = /** @type {Text} */ (this.#openTexts.get(keyOf(chunk)));
    text.providerMetadata = chunk.providerMetadata ?? text.providerMetadata;
    if (chunk.delta !== "")
      yield { type: `${text.kind}_MESSAGE_CONTENT`, messageId: text.messageId, delta: chunk.delta };
  }

  /** @param {any} chunk */
  *end(chunk) {
    const text = this.#openTexts.get(keyOf(chunk));
    if (text)
      Object.assign(text, {
        providerMetadata: chunk.providerMetadata ?? text.providerMetadata,
        citations: chunk.citations,
      });
    yield* this.#close(keyOf(chunk));
  }

  /** @param {string} key */
  *#close(key) {
    const text = this.#openTexts.get(key);
    if (!text) return;
    this.#openTexts.delete(key);
    text.open = false;
    const { kind, messageId, providerMetadata, citations } = text;
    yield { type: `${kind}_MESSAGE_END`, messageId, ...metadataOf({ providerMetadata, citations }) };
  }

  /** Ends the texts that are still open. */
  *endAll() {
    for (const key of [...this.#openTexts.keys()]) yield* this.#close(key);
  }

  startStep() {
    this.#textsOfStep = [];
  }

  /**
   * Removes the texts of the current step from transcripts. That takes a withdrawal, which is a special END event. So a
   * text that has ended is started again first.
   */
  *withdrawStep() {
    const texts = this.#textsOfStep;
    this.startStep();
    for (const [key, text] of this.#openTexts) if (texts.includes(text)) this.#openTexts.delete(key);
    for (const text of texts) {
      if (!text.open) yield startOf(text);
      yield withdrawal(text.kind, text.messageId);
    }
  }
}

/** @param {{ type: string, id: string }} chunk */
const keyOf = ({ type, id }) => `${type.split("-")[0]} ${id}`;

/** @param {Text} text */
const startOf = ({ kind, messageId }) => ({
  type: `${kind}_MESSAGE_START`,
  messageId,
  role: kind === "TEXT" ? "assistant" : "reasoning",
});
