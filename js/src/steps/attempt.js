// An attempt is one call of a step's function. This file builds the `step` argument of that function, and takes its
// output, which has two ways into the log:
// - Text and progress are *live*: they are streamed at once, through the outbox, which is the run's queue of appends.
//   If the attempt fails, its messages are withdrawn.
// - Emitted events, such as tool calls, are buffered. They are stored together with the step record, and only on
//   success.
import { callEvents, isStepRecord, stepRecord, withdrawal } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { digest } from "../platform/digest.js";
import { usageByModel } from "../records/terminal-event.js";
import { needsReferences, withReferences } from "../records/text-deduplication.js";
import { instructionsIn } from "../records/model-instructions.js";
import { usageOf } from "./argument-checks.js";
import { markSymbol } from "./scope.js";
import { isOfSummary } from "./summary-steps.js";
/** @import { Json, Kind, Metadata, Outbox, Scope, Step, Usage } from "../types.js" */

/** One call of the function of a step. It streams the messages, and collects the other events for the record. */
export class Attempt {
  #outbox;
  /**
   * The streamed messages, by id. `stored`: the START is in the log. `isEnded`: the END is in `#events`.
   * @type {Map<string, { kind: Kind, stored: boolean, metadata?: Metadata, isEnded?: boolean }>}
   */
  #messages = new Map();
  /**
   * The emitted events, as JSON.
   * @type {string[]}
   */
  #events = [];
  #isClosed = false;
  #calls;
  #name;
  #storedInstructions;
  /**
   * The error with which the log has rejected a live event. The outbox sets it, and it fails the attempt.
   * @type {unknown}
   */
  refused;
  /**
   * The tokens that the function has used itself.
   * @type {Usage[]}
   */
  usage = [];
  #began = performance.now();
  /**
   * The fields of the record that say what the attempt has cost. `close` sets them.
   * @type {{ tookMs?: number, usage?: Usage[] }}
   */
  cost = {};
  /**
   * Further fields for the record of a failure. In a model call, the adapter describes the prompt in them. They have
   * nothing to do with `scope.mark`.
   * @type {object | undefined}
   */
  mark;

  /**
   * @param {Outbox} outbox
   * @param {Scope} scope of the steps inside this one
   * @param {Object} facts
   * @param {string} facts.id
   * @param {string} facts.name of the step
   * @param {Set<string>} facts.calls the ids of the run's tool calls. The attempt adds those that it emits
   * @param {Set<string>} facts.storedInstructions the digests of the model instructions that the run has stored
   * @param {string} facts.key the idempotency key of the step
   * @param {number} facts.attempt the number of the attempt, from 1
   * @param {AbortSignal} facts.signal
   */
  constructor(outbox, scope, { id, name, calls, storedInstructions, key, attempt, signal }) {
    this.#name = name;
    this.#storedInstructions = storedInstructions;
    this.#calls = calls;
    this.#outbox = outbox;
    /** The ids of the attempt's messages begin with it. No other attempt of any host has the same. */
    this.id = id;
    /**
     * The `step` argument that the user's function gets.
     * @type {Step & Record<symbol, unknown>}
     */
    this.step = {
      key,
      attempt,
      signal,
      // Identifies this step's scope, for functions such as `fetchFor(step)`.
      [markSymbol]: scope.mark,
      text: (delta) => {
        if (delta !== "") this.say("TEXT", id, delta);
      },
      reasoning: (delta) => {
        if (delta !== "") this.say("REASONING", `${id}-reasoning`, delta);
      },
      toolCall: (toolCallId, toolCallName, args) =>
        this.emit(...callEvents({ parentMessageId: id, toolCallId, toolCallName, args })),
      emit: (...events) => this.emit(...events),
      progress: (name, value) => this.#progress(name, value),
      usage: (tokens) => {
        this.usage.push(usageOf(tokens));
      },
      // Adds `step`, `tool`, `sleep` and so on. Keep this spread last: V8 is slow with properties that follow one.
      ...scope.forUsers(),
    };
  }

  /**
   * Streams a part of a message. The first part starts the message.
   * @param {Kind} kind
   * @param {string} messageId
   * @param {string} delta
   * @param {Metadata} [metadata] of the START
   */
  say(kind, messageId, delta, metadata) {
    if (typeof delta !== "string") throw new TypeError(`the text of a step must be a string, not ${typeof delta}`);
    // A step that summarizes the conversation shows no text to readers.
    if (this.#isClosed || isOfSummary(this.#name)) return;

    // Start the message at its first part. `stored` tells `withdrawn` whether the log has a START to close.
    if (!this.#messages.has(messageId)) {
      const message = { kind, stored: false };
      this.#messages.set(messageId, message);
      const start = {
        type: `${kind}_MESSAGE_START`,
        messageId,
        role: kind === "TEXT" ? "assistant" : "reasoning",
        metadata,
      };
      // If the log rejects a live event, the outbox sets `refused` on the event's `source`.
      this.#outbox.stream({ event: serializeEvent(start), source: this, onStored: () => (message.stored = true) });
    }
    if (delta !== "")
      this.#outbox.streamText(this, {
        type: kind === "TEXT" ? "TEXT_MESSAGE_CONTENT" : "REASONING_MESSAGE_CONTENT",
        messageId,
        delta,
      });
  }

  /**
   * @param {string} name
   * @param {unknown} value
   */
  #progress(name, value = null) {
    if (typeof name !== "string") throw new TypeError(`the name of progress must be a string, not ${typeof name}`);
    // `join` lets the event share an append with others. If the log rejects the event, the step must not fail.
    if (!this.#isClosed) this.#outbox.join(serializeEvent({ type: "CUSTOM", name, value })).catch(() => {});
  }

  /**
   * Stores the instructions, tools and settings of a model request. If the run has stored the same ones before, it
   * stores only their digest.
   * @param {Json} request
   */
  async storeInstructions(request) {
    const instructions = instructionsIn(request);
    const hash = await digest(JSON.stringify(instructions));
    if (this.#isClosed) return;
    const event = serializeEvent(
      // The field `told` marks a record with instructions, and names the step that has sent them.
      stepRecord({ told: this.#name, digest: hash, ...(!this.#storedInstructions.has(hash) && instructions) }),
    );
    this.#storedInstructions.add(hash);
    // The event has a source of its own, so that a rejection does not fail this attempt.
    this.#outbox.stream({ event, source: {} });
  }

  /**
   * Sets the metadata for the END of a message.
   * @param {string} messageId
   * @param {Metadata} metadata
   */
  endWith(messageId, metadata) {
    const message = this.#messages.get(messageId);
    if (message) message.metadata = metadata;
  }

  /**
   * Adds events to the append of the record.
   * @param {any[]} events
   */
  emit(...events) {
    if (events.some(isStepRecord)) throw new TypeError("emit: a step cannot emit a step record");
    if (this.#isClosed) return;
    this.#events.push(...events.map(serializeEvent));
    for (const { type, toolCallId } of events) if (type === "TOOL_CALL_START") this.#calls.add(toolCallId);
  }

  /** The number of events that were emitted. */
  get emitted() {
    return this.#events.length;
  }

  /**
   * Makes the step's value fit into one append with its events. For example, a model's reply can have the same long
   * tool arguments as an emitted event. If both together are too large, the text in the value becomes a reference to
   * that event. A step that calls this must pass `withTexts` (text-deduplication.js) as its option `recall`, so that a
   * new host resolves the references.
   * @template T
   * @param {T} value
   */
  fitted(value) {
    if (!needsReferences(value, [...this.#endEvents(), ...this.#events])) return value;
    // A reference can point only to an emitted event, because a new host gets no others. So emit the ENDs now.
    this.#events.push(...this.#endEvents());
    for (const message of this.#messages.values()) message.isEnded = true;
    return withReferences(
      value,
      this.#events.map((event) => JSON.parse(event)),
    );
  }

  /** Marks the function as ended. Later output, for example from a timer, is dropped. */
  close() {
    this.#isClosed = true;
    this.cost = {
      tookMs: Math.round(performance.now() - this.#began),
      usage: this.usage.length > 0 ? usageByModel(this.usage) : undefined,
    };
  }

  /** Returns the events to store with the record of a success: the ENDs of the messages, and the emitted events. */
  kept() {
    if (this.refused) throw this.refused;
    return [...this.#endEvents(), ...this.#events];
  }

  /** Returns the END events of the messages that are still open. */
  #endEvents() {
    return [...this.#messages].flatMap(([messageId, { kind, metadata, isEnded }]) =>
      isEnded ? [] : serializeEvent({ type: `${kind}_MESSAGE_END`, messageId, metadata }),
    );
  }

  /** Returns the events to store with the record of a failure: a withdrawal for each message that is in the log. */
  withdrawn() {
    return [...this.#messages]
      .filter(([, { stored }]) => stored)
      .map(([messageId, { kind }]) => serializeEvent(withdrawal(kind, messageId)));
  }
}
