// The messages that one attempt of a step streams to readers. Their START and their text go to the log at once. How
// they end depends on the attempt: after a success each gets an END, and after a failure a withdrawal.
import { withdrawal } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { AppendQueue, Kind, Metadata } from "../types.js" */

/**
 * @typedef {Object} Message
 * @property {Kind} kind
 * @property {boolean} isStartStored whether its START is in the log
 * @property {boolean} [isEnded] whether `end` has returned its END
 * @property {Metadata} [endMetadata]
 */

export class StreamedMessages {
  #appendQueue;
  #source;
  /** @type {Map<string, Message>} */
  #byId = new Map();

  /**
   * @param {AppendQueue} appendQueue
   * @param {import("./live-events.js").LiveSource} source gets the error if the log rejects an event
   */
  constructor(appendQueue, source) {
    this.#appendQueue = appendQueue;
    this.#source = source;
  }

  /**
   * Streams a part of a message. The first part starts the message.
   * @param {Kind} kind
   * @param {string} messageId
   * @param {string} delta
   * @param {Metadata} [metadata] of the START
   */
  write(kind, messageId, delta, metadata) {
    if (!this.#byId.has(messageId)) this.#start(kind, messageId, metadata);
    if (delta === "") return;
    const type = kind === "TEXT" ? "TEXT_MESSAGE_CONTENT" : "REASONING_MESSAGE_CONTENT";
    this.#appendQueue.streamText(this.#source, { type, messageId, delta });
  }

  /**
   * @param {Kind} kind
   * @param {string} messageId
   * @param {Metadata} [metadata]
   */
  #start(kind, messageId, metadata) {
    const message = { kind, isStartStored: false };
    this.#byId.set(messageId, message);
    const role = kind === "TEXT" ? "assistant" : "reasoning";
    const event = serializeEvent({ type: `${kind}_MESSAGE_START`, messageId, role, metadata });
    this.#appendQueue.stream({ event, source: this.#source, onStored: () => (message.isStartStored = true) });
  }

  /**
   * @param {string} messageId
   * @param {Metadata} metadata
   */
  setEndMetadata(messageId, metadata) {
    const message = this.#byId.get(messageId);
    if (message) message.endMetadata = metadata;
  }

  /** Returns the END events of the open messages. */
  endEvents() {
    return [...this.#byId]
      .filter(([, { isEnded }]) => !isEnded)
      .map(([messageId, { kind, endMetadata }]) =>
        serializeEvent({ type: `${kind}_MESSAGE_END`, messageId, metadata: endMetadata }),
      );
  }

  /** Like `endEvents`, but the messages then no longer count as open. */
  end() {
    const events = this.endEvents();
    for (const message of this.#byId.values()) message.isEnded = true;
    return events;
  }

  /** Returns a withdrawal for each message that is in the log. */
  withdrawals() {
    return [...this.#byId]
      .filter(([, { isStartStored }]) => isStartStored)
      .map(([messageId, { kind }]) => serializeEvent(withdrawal(kind, messageId)));
  }
}
