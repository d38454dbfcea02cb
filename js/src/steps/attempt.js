// An attempt is one call of a step's function. This file builds the `step` argument of that function, and takes its
// output, which has two ways into the log:
//
//   step.text("Let me look.")             is streamed at once. If the attempt fails, the message is withdrawn
//   step.toolCall("c1", "weather", {})    is *emitted*: it waits here, and is stored with the record of a success
import { callEvents, isStepRecord, stepRecord } from "../events.js";
import { serializeEvent, splitIntoBatches } from "../lease/append-size-limits.js";
import { digest } from "../platform/digest.js";
import { needsReferences, withReferences } from "../records/text-deduplication.js";
import { instructionsIn } from "../records/model-instructions.js";
import { markSymbol } from "./scope.js";
import { StreamedMessages } from "./streamed-messages.js";
import { isOfSummary } from "./summary-steps.js";
/** @import { AppendQueue, Json, Kind, Metadata, Scope, Step } from "../types.js" */
/** @import { LiveSource } from "./live-events.js" */

/** One call of the function of a step. It streams the messages, and collects the other events for the record. */
export class Attempt {
  #appendQueue;
  #messages;
  /**
   * The serialized events that wait for the record.
   * @type {string[]}
   */
  #emittedEvents = [];
  /** @type {Array<{ event: string, source: LiveSource }> | undefined} */
  #records;
  #isClosed = false;
  #toolCallIdsOfRun;
  #name;
  #storedInstructions;
  /**
   * The error with which the log has rejected a streamed event. The append queue sets it, and it fails the attempt.
   * @type {unknown}
   */
  refused;
  #beganAt = performance.now();
  /**
   * The fields of the record that say what the attempt has cost. `close` sets them.
   * @type {{ tookMs?: number }}
   */
  cost = {};
  /**
   * Further fields for the record of a failure, in which an adapter describes the prompt of a model call.
   * @type {object | undefined}
   */
  mark;
  /**
   * What the model has got, if the last emitted event is a result that hides the exception of a tool.
   * @type {string | undefined}
   */
  toolError;
  /**
   * An adapter sets this for a model call. It returns the events of each tool that the provider has finished so far. A
   * cancel keeps them together with the text, because these tools have had their effects.
   * @type {(() => object[][]) | undefined}
   */
  finishedProviderCalls;

  /**
   * @param {AppendQueue} appendQueue
   * @param {Scope} scope of the steps inside this one
   * @param {Object} facts
   * @param {string} facts.id
   * @param {string} facts.name of the step
   * @param {Set<string>} facts.toolCallIdsOfRun the attempt adds those that it emits
   * @param {Set<string>} facts.storedInstructions the digests of the model instructions that the run has stored
   * @param {string} facts.key the idempotency key of the step
   * @param {number} facts.attempt the number of the attempt, from 1
   * @param {AbortSignal} facts.signal
   * @param {import("../usage/attempt-usage.js").AttemptUsage} facts.usage
   */
  constructor(appendQueue, scope, { id, name, toolCallIdsOfRun, storedInstructions, key, attempt, signal, usage }) {
    /** The record of the step keeps the notes of this scope. */
    this.innerScope = scope;
    scope.attempt = this;
    /** Counts the model calls of the function. */
    this.usage = usage;
    this.#name = name;
    this.#storedInstructions = storedInstructions;
    this.#toolCallIdsOfRun = toolCallIdsOfRun;
    this.#appendQueue = appendQueue;
    this.#messages = new StreamedMessages(appendQueue, this);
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
      usage: (tokens) => usage.report(tokens),
      // Keep this spread last: V8 is slow with properties that follow one.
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
    this.#messages.write(kind, messageId, delta, metadata);
  }

  /**
   * @param {string} name
   * @param {unknown} value
   */
  #progress(name, value = null) {
    if (typeof name !== "string") throw new TypeError(`the name of progress must be a string, not ${typeof name}`);
    // If the log rejects the event, the step must not fail.
    if (!this.#isClosed) this.#appendQueue.join(serializeEvent({ type: "CUSTOM", name, value })).catch(() => {});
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
    const newInstructions = this.#storedInstructions.has(hash) ? undefined : instructions;
    // The stored field `told` marks a record with instructions.
    const event = serializeEvent(stepRecord({ told: this.#name, digest: hash, ...newInstructions }));
    this.#storedInstructions.add(hash);
    // The event has its own source, so that its rejection does not fail this attempt.
    this.#appendQueue.stream({ event, source: {} });
  }

  /**
   * Sets the metadata for the END of a message.
   * @param {string} messageId
   * @param {Metadata} metadata
   */
  endWith(messageId, metadata) {
    this.#messages.setEndMetadata(messageId, metadata);
  }

  /**
   * Adds events to the append of the record.
   * @param {any[]} events
   */
  emit(...events) {
    if (events.some(isStepRecord)) throw new TypeError("emit: a step cannot emit a step record");
    if (this.#isClosed) return;
    this.#emittedEvents.push(...events.map(serializeEvent));
    for (const { type, toolCallId } of events) if (type === "TOOL_CALL_START") this.#toolCallIdsOfRun.add(toolCallId);
  }

  /**
   * Adds the save of a private list to the append of the record.
   * @param {string} event
   * @param {LiveSource} source of the records on which it builds
   */
  addRecord(event, source) {
    (this.#records ??= []).push({ event, source });
  }

  /** The number of events that were emitted. */
  get emitted() {
    return this.#emittedEvents.length;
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
    if (!needsReferences(value, [...this.#messages.endEvents(), ...this.#emittedEvents])) return value;
    // A reference can point only to an emitted event, because a new host gets no others. So emit the ENDs now.
    this.#emittedEvents.push(...this.#messages.end());
    const emittedEvents = this.#emittedEvents.map((event) => JSON.parse(event));
    return withReferences(value, emittedEvents);
  }

  /** Marks the function as ended. Later output, for example from a timer, is dropped. */
  close() {
    this.#isClosed = true;
    this.innerScope.attempt = undefined;
    this.cost = { tookMs: Math.round(performance.now() - this.#beganAt) };
  }

  /** Returns the events to store with the record of a success: the ENDs of the messages, and the emitted events. */
  kept() {
    if (this.refused) throw this.refused;
    // A cancel leaves it unknown whether this append is stored, and a second START would look like a new call.
    if (!this.step.signal.aborted) this.finishedProviderCalls = undefined;
    const records = (this.#records ?? []).map(({ event, source }) => {
      if (source.refused) throw source.refused;
      return event;
    });
    return [...records, ...this.#messages.endEvents(), ...this.#emittedEvents];
  }

  /** Returns the appends for a cancel that comes before the record. One append keeps the order of the calls. */
  appendsAfterCancel() {
    const calls = (this.finishedProviderCalls?.() ?? []).map((events) => events.map(serializeEvent));
    const batches = [...splitIntoBatches(calls.flat())];
    return batches.length > 1 ? calls : batches; // a batch could separate a call from its result
  }

  /** Returns the events to store with the record of a failure: a withdrawal for each message that is in the log. */
  withdrawn() {
    return this.#messages.withdrawals();
  }
}
