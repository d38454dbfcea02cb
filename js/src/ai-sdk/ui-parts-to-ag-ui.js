// Translates the texts and tool calls of the AI SDK's UI message stream into AG-UI events. ui-stream-to-ag-ui.js reads
// the stream and calls this file.
//
// A "step" is here the SDK's word for one model call. The SDK can discard the current step with a `reset-step` chunk.
// The log is append-only, so this file then withdraws the step's parts: it ends each with an event that removes it from
// transcripts.
import { withdrawal } from "../events.js";
import { canonicalJson, tryParseJson } from "../json.js";
import { marked } from "./event-metadata.js";

/**
 * @typedef {{ kind: import("../events.js").Kind, messageId: string, open: boolean, providerMetadata?: object,
 *   citations?: object[] }} Text
 * @typedef {Object} Call
 * @property {string} toolCallId
 * @property {string} toolCallName
 * @property {"streaming" | "called" | "withdrawn"} state
 * @property {string} args what the log has of the arguments
 * @property {boolean} isJson whether the pieces of the input add up to JSON
 * @property {Record<string, unknown>} [ending] the TOOL_CALL_END of a call that the provider executes. It is delayed
 *   until the step ends
 */

/**
 * Returns the field `metadata` of an event, or nothing if it would be empty.
 * @param {Record<string, unknown>} facts that only the AI SDK understands. `marked` puts them below the key "ai-sdk"
 * @param {Record<string, unknown>} [others] further fields of the metadata
 */
export function metadataOf(facts, others) {
  const given = Object.entries(facts).filter(([, value]) => value !== undefined && value !== null);
  const metadata = { ...others, ...(given.length > 0 && marked(Object.fromEntries(given))) };
  return Object.keys(metadata).length > 0 ? { metadata } : undefined;
}

/**
 * Turns the parts of the SDK's message into events. It tracks what is open, because a run cannot end before its
 * messages and calls. It also tracks the parts of the current step, because the SDK can take them back.
 *
 * `#texts` has only the open texts. `#calls` has the newest call for each id, also after its end. `#step` has all
 * texts and calls of the current step, open or not. A call goes through these states:
 *   1. `streaming`: its START is sent, and its arguments arrive.
 *   2. `called`: its arguments are complete, and its END is sent. If the provider executes the call, the END waits in
 *      `ending` until the step finishes, so the call is still open in the log.
 *   3. `withdrawn`: a `reset-step` has removed it, or it was closed or replaced while it was still `streaming`.
 */
export class PartTranslator {
  #runId;
  #textCount = 0;
  /**
   * The open texts, by their type and the SDK's id.
   * @type {Map<string, Text>}
   */
  #texts = new Map();
  /** @type {Map<string, Call>} */
  #calls = new Map();
  /**
   * The calls with a result. They can be calls of an earlier run.
   * @type {Set<string>}
   */
  #idsWithResult = new Set();
  /** @type {{ texts: Text[], calls: Call[], hasCustom: boolean }} */
  #step = { texts: [], calls: [], hasCustom: false };

  /** @param {string} runId */
  constructor(runId) {
    this.#runId = runId;
  }

  /** @param {any} chunk */
  *startText(chunk) {
    yield* this.#endText(keyOf(chunk)); // providers use the same id in each step, and not all of them end it
    const kind = chunk.type.startsWith("text") ? "TEXT" : "REASONING";
    /** @type {Text} */
    const text = {
      kind,
      messageId: `${this.#runId}:${++this.#textCount}`,
      open: true,
      providerMetadata: chunk.providerMetadata,
    };
    this.#texts.set(keyOf(chunk), text);
    this.#step.texts.push(text);
    yield startOf(text);
  }

  /** @param {any} chunk */
  *addText(chunk) {
    if (!this.#texts.has(keyOf(chunk))) yield* this.startText(chunk);
    const text = /** @type {Text} */ (this.#texts.get(keyOf(chunk)));
    text.providerMetadata = chunk.providerMetadata ?? text.providerMetadata;
    if (chunk.delta !== "")
      yield { type: `${text.kind}_MESSAGE_CONTENT`, messageId: text.messageId, delta: chunk.delta };
  }

  /** @param {any} chunk */
  *endText(chunk) {
    const text = this.#texts.get(keyOf(chunk));
    if (text)
      Object.assign(text, {
        providerMetadata: chunk.providerMetadata ?? text.providerMetadata,
        citations: chunk.citations,
      });
    yield* this.#endText(keyOf(chunk));
  }

  /** @param {string} key */
  *#endText(key) {
    const text = this.#texts.get(key);
    if (!text) return;
    this.#texts.delete(key);
    text.open = false;
    const { kind, messageId, providerMetadata, citations } = text;
    yield { type: `${kind}_MESSAGE_END`, messageId, ...metadataOf({ providerMetadata, citations }) };
  }

  /** @param {any} chunk */
  *startCall(chunk) {
    const { toolCallId, toolName: toolCallName } = chunk;
    const earlier = this.#calls.get(toolCallId);
    if (earlier) yield* this.#close(earlier);
    /** @type {Call} */
    const call = { toolCallId, toolCallName, state: "streaming", args: "", isJson: chunk.inputEncoding !== "text" };
    this.#calls.set(toolCallId, call);
    this.#idsWithResult.delete(toolCallId);
    this.#step.calls.push(call);
    yield { type: "TOOL_CALL_START", toolCallId, toolCallName, ...callMetadata(chunk) };
  }

  /** @param {any} chunk */
  *addInput({ toolCallId, inputTextDelta: delta }) {
    const call = this.#calls.get(toolCallId);
    if (call?.state !== "streaming" || !call.isJson || delta === "") return;
    call.args += delta;
    yield { type: "TOOL_CALL_ARGS", toolCallId, delta };
  }

  /**
   * Ends a call with the name and the input that the tool gets. A repair or a schema can have changed what the model
   * has streamed. The streamed call is then withdrawn. Not every provider streams the input.
   *
   * For example, the model streams `{"n":"1"}`, and the schema makes it `{"n":1}`. The log then has START, ARGS with
   * the first form, a withdrawal, and then START, ARGS with the second form, and END.
   * @param {any} chunk
   */
  *endCall(chunk) {
    const { toolCallId, input = {} } = chunk;
    const streamed = this.#calls.get(toolCallId);
    // The streamed call can be completed if it has the final name, and either no arguments or the final ones.
    const fits =
      streamed?.state === "streaming" &&
      streamed.toolCallName === chunk.toolName &&
      (streamed.args === "" || isSameInput(streamed.args, input));
    if (!fits) yield* this.startCall(chunk);
    const call = /** @type {Call} */ (this.#calls.get(toolCallId));
    if (call.args === "") yield { type: "TOOL_CALL_ARGS", toolCallId, delta: JSON.stringify(input ?? {}) };
    call.state = "called";
    // If the call was started anew above, its START has the metadata already.
    const end = { type: "TOOL_CALL_END", toolCallId, ...(fits && callMetadata(chunk)) };
    // Keep a call of the provider open until the step ends, because only an open call can be withdrawn with its result.
    if (chunk.providerExecuted) call.ending = end;
    else yield end;
  }

  /**
   * Records the result of a call. It returns false if the call has one already.
   * @param {string} toolCallId
   */
  recordResult(toolCallId) {
    if (this.#idsWithResult.has(toolCallId)) return false;
    this.#idsWithResult.add(toolCallId);
    return true;
  }

  /** @param {string} toolCallId */
  isWithdrawn(toolCallId) {
    return this.#calls.get(toolCallId)?.state === "withdrawn";
  }

  /**
   * Returns the event for a part that AG-UI does not know. A data part replaces an earlier one with the same id.
   * @param {any} chunk
   */
  custom({ type: name, ...rest }) {
    this.#step.hasCustom = true;
    return name.startsWith("data-")
      ? { type: "CUSTOM", name, value: rest.data ?? null, ...metadataOf({ id: rest.id }) }
      : { type: "CUSTOM", name, value: rest };
  }

  startStep() {
    this.#step = { texts: [], calls: [], hasCustom: false };
  }

  *finishStep() {
    for (const call of this.#calls.values()) if (call.ending) yield* this.#close(call);
  }

  /**
   * Withdraws the parts of the current step. A withdrawal is an END event, so a part that has ended is started again
   * first.
   */
  *resetStep() {
    const { texts, calls, hasCustom } = this.#step;
    this.startStep();
    for (const [key, text] of this.#texts) if (texts.includes(text)) this.#texts.delete(key);
    for (const text of texts) {
      if (!text.open) yield startOf(text);
      yield withdrawal(text.kind, text.messageId);
    }
    for (const call of calls) yield* this.#withdrawCall(call);
    if (hasCustom) yield { type: "CUSTOM", name: "reset-step", value: null }; // CUSTOM events cannot be withdrawn
  }

  /**
   * A call whose tool has returned stays, because it has had its effect.
   * @param {Call} call
   */
  *#withdrawCall(call) {
    const { toolCallId, toolCallName } = call;
    const isOpen = call.state === "streaming" || call.ending !== undefined;
    const isReplaced = this.#calls.get(toolCallId) !== call;
    const hasReturned = !isOpen && this.#idsWithResult.has(toolCallId);
    if (call.state === "withdrawn" || isReplaced || hasReturned) return;
    if (!isOpen) yield { type: "TOOL_CALL_START", toolCallId, toolCallName };
    Object.assign(call, { state: "withdrawn", ending: undefined });
    yield withdrawal("CALL", toolCallId);
  }

  /** Ends what is still open. */
  *endAll() {
    for (const key of [...this.#texts.keys()]) yield* this.#endText(key);
    for (const call of this.#calls.values()) yield* this.#close(call);
  }

  /**
   * Ends a call that is open. A call without all of its input never runs, so it is withdrawn.
   * @param {Call} call
   */
  *#close(call) {
    if (call.ending) yield call.ending;
    call.ending = undefined;
    if (call.state !== "streaming") return;
    call.state = "withdrawn";
    yield withdrawal("CALL", call.toolCallId);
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

/** @param {any} chunk */
const callMetadata = ({ providerMetadata, providerExecuted, dynamic, title, toolMetadata }) =>
  metadataOf({ providerMetadata, providerExecuted, dynamic, title, toolMetadata });

/**
 * Reports whether streamed arguments are the input of a call. The input of an invalid call is the streamed text itself.
 * @param {string} args
 * @param {unknown} input
 */
const isSameInput = (args, input) => args === input || canonicalJson(tryParseJson(args)) === canonicalJson(input);
