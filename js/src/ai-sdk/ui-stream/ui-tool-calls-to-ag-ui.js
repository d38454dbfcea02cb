// Translates the tool calls in the AI SDK's UI message stream into the AG-UI events TOOL_CALL_START, TOOL_CALL_ARGS and
// TOOL_CALL_END.
//
// The SDK can take a call back, but the log is append-only. Such a call is *withdrawn*: it gets a special END event,
// which removes it from transcripts. A "step" is here the SDK's word for one model call.
import { withdrawal } from "../../events.js";
import { canonicalJson, tryParseJson } from "../../json.js";
import { metadataOf } from "../messages/event-metadata.js";

/**
 * @typedef {Object} Call
 * @property {string} toolCallId
 * @property {string} toolCallName
 * @property {"streaming" | "called" | "withdrawn"} state it is "streaming" until its input is complete
 * @property {string} args what the log has of the arguments
 * @property {boolean} isJson whether the pieces of the input add up to JSON
 * @property {Record<string, unknown>} [delayedEnd] the TOOL_CALL_END of a call that the provider executes, until the
 *   step finishes
 */

export class ToolCallTranslator {
  /**
   * The newest call for each id, also after its end.
   * @type {Map<string, Call>}
   */
  #calls = new Map();
  /** @type {Call[]} */
  #callsOfStep = [];
  /**
   * The calls with a result. They can be calls of an earlier run.
   * @type {Set<string>}
   */
  #idsWithResult = new Set();

  /** @param {any} chunk */
  *start(chunk) {
    const { toolCallId, toolName: toolCallName } = chunk;
    const earlier = this.#calls.get(toolCallId);
    if (earlier) yield* this.#close(earlier);
    /** @type {Call} */
    const call = { toolCallId, toolCallName, state: "streaming", args: "", isJson: chunk.inputEncoding !== "text" };
    this.#calls.set(toolCallId, call);
    this.#idsWithResult.delete(toolCallId);
    this.#callsOfStep.push(call);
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
  *end(chunk) {
    const { toolCallId, input = {} } = chunk;
    const streamed = this.#calls.get(toolCallId);
    const continuesStreamed =
      streamed?.state === "streaming" &&
      streamed.toolCallName === chunk.toolName &&
      (streamed.args === "" || isSameInput(streamed.args, input));
    if (!continuesStreamed) yield* this.start(chunk);
    const call = /** @type {Call} */ (this.#calls.get(toolCallId));
    if (call.args === "") yield { type: "TOOL_CALL_ARGS", toolCallId, delta: JSON.stringify(input ?? {}) };
    call.state = "called";
    // If the call was started anew above, its START has the metadata already.
    const end = { type: "TOOL_CALL_END", toolCallId, ...(continuesStreamed && callMetadata(chunk)) };
    // Keep a call of the provider open until the step ends, because only an open call can be withdrawn with its result.
    if (chunk.providerExecuted) call.delayedEnd = end;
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

  startStep() {
    this.#callsOfStep = [];
  }

  /** Yields the END events that were delayed for the calls that the provider executes. */
  *finishStep() {
    for (const call of this.#calls.values()) if (call.delayedEnd) yield* this.#close(call);
  }

  /** Withdraws the calls of the current step. */
  *withdrawStep() {
    const calls = this.#callsOfStep;
    this.startStep();
    for (const call of calls) yield* this.#withdraw(call);
  }

  /**
   * A call whose tool has returned stays, because it has had its effect.
   * @param {Call} call
   */
  *#withdraw(call) {
    const { toolCallId, toolCallName } = call;
    const isOpen = call.state === "streaming" || call.delayedEnd !== undefined;
    const isReplaced = this.#calls.get(toolCallId) !== call;
    const hasReturned = !isOpen && this.#idsWithResult.has(toolCallId);
    if (call.state === "withdrawn" || isReplaced || hasReturned) return;
    if (!isOpen) yield { type: "TOOL_CALL_START", toolCallId, toolCallName }; // an END needs a START
    Object.assign(call, { state: "withdrawn", delayedEnd: undefined });
    yield withdrawal("CALL", toolCallId);
  }

  /** Ends the calls that are still open. */
  *endAll() {
    for (const call of this.#calls.values()) yield* this.#close(call);
  }

  /**
   * Ends a call that is open. A call without all of its input never runs, so it is withdrawn.
   * @param {Call} call
   */
  *#close(call) {
    if (call.delayedEnd) yield call.delayedEnd;
    call.delayedEnd = undefined;
    if (call.state !== "streaming") return;
    call.state = "withdrawn";
    yield withdrawal("CALL", call.toolCallId);
  }
}

/** @param {any} chunk */
const callMetadata = ({ providerMetadata, providerExecuted, dynamic, title, toolMetadata }) =>
  metadataOf({ providerMetadata, providerExecuted, dynamic, title, toolMetadata });

/**
 * Reports whether streamed arguments are the input of a call. The input of an invalid call is the streamed text itself.
 * @param {string} args
 * @param {unknown} input
 */
const isSameInput = (args, input) => args === input || canonicalJson(tryParseJson(args)) === canonicalJson(input);
