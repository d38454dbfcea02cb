// Translates the UI message stream of the Vercel AI SDK into AG-UI events, for agents that do not use runlog's steps.
// The stream consists of chunks, such as `text-delta`. In the names of chunks, a "step" is the SDK's word for one model
// call with its tool calls. This file dispatches the chunks: ui-parts-to-ag-ui.js translates texts and tool calls, and
// ui-stream-outcome.js builds the last event of the run.
import { resultEvent } from "../../events.js";
import { iterate } from "../../event-sources/source-iteration.js";
import { shownTextOf } from "../../records/failed-tool-results.js";
import { metadataOf } from "../messages/event-metadata.js";
import { outputMetadata } from "../messages/tool-result-metadata.js";
import { PartTranslator } from "./ui-parts-to-ag-ui.js";
import { ResultCalls } from "./ui-result-calls.js";
import { StreamOutcome } from "./ui-stream-outcome.js";

/**
 * Translates a UI message stream, or the result of `streamText`. ai-sdk.d.ts describes it.
 * @param {any} source
 * @param {string} runId
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* agentEvents(source, runId) {
  if (typeof runId !== "string" || runId === "")
    throw new TypeError("agentEvents: give the id of the run. The message ids begin with it");
  const isResult = typeof source?.toUIMessageStream === "function";
  const calls = isResult ? new ResultCalls() : undefined;
  const stream = calls ? chunksWithoutExceptions(source, calls) : source;
  const translation = new UIStreamTranslator(runId);
  const chunks = { [Symbol.asyncIterator]: () => /** @type {AsyncIterator<any>} */ (iterate(stream)) };
  const linked = (/** @type {Iterable<any>} */ events) => calls?.linked(events) ?? events;
  for await (const chunk of chunks) {
    yield* linked(translation.of(chunk));
    if (translation.ended) return;
  }
  yield* linked(translation.end(calls?.finish(await source.steps)));
}

/**
 * Yields the UI message stream of a result of `streamText`, with the text for readers in place of a tool's exception.
 * @param {any} result
 * @param {ResultCalls} calls gets the parts, because the chunks have no usage
 */
async function* chunksWithoutExceptions(result, calls) {
  /** @type {Map<string, string>} */
  const shownTexts = new Map();
  // The SDK calls this for each part before it sends the part's chunk, which has only a text.
  const messageMetadata = (/** @type {any} */ { part }) => {
    calls.add(part);
    if (part.type === "tool-error" && !part.providerExecuted) shownTexts.set(part.toolCallId, shownTextOf(part.error));
    // The SDK's error for an invalid call quotes what the program's `repairToolCall` has thrown.
    if (part.type === "tool-call" && part.error?.name === "AI_ToolCallRepairError")
      shownTexts.set(`input ${part.toolCallId}`, shownTextOf(part.error));
  };
  for await (const chunk of result.toUIMessageStream({ sendSources: true, messageMetadata })) {
    const key = chunk.type === "tool-input-error" ? `input ${chunk.toolCallId}` : chunk.toolCallId;
    const errorText = chunk.errorText === undefined ? undefined : shownTexts.get(key);
    yield errorText === undefined ? chunk : { ...chunk, errorText };
  }
}

/** Turns the chunks of one stream into the events of one run. */
class UIStreamTranslator {
  #parts;
  #outcome = new StreamOutcome();
  /** Whether an `abort` or `error` chunk has ended the run. */
  ended = false;

  /** @param {string} runId */
  constructor(runId) {
    this.#parts = new PartTranslator(runId);
  }

  /**
   * Yields the events for one chunk.
   * @param {any} chunk
   * @returns {Generator<any, void, void>}
   */
  *of(chunk) {
    const parts = this.#parts;
    const outcome = this.#outcome;
    switch (chunk.type) {
      case "text-start":
      case "reasoning-start":
        return yield* parts.texts.start(chunk);
      case "text-delta":
      case "reasoning-delta":
        return yield* parts.texts.addDelta(chunk);
      case "text-end":
      case "reasoning-end":
        return yield* parts.texts.end(chunk);
      case "tool-input-start":
        return yield* parts.calls.start(chunk);
      case "tool-input-delta":
        return yield* parts.calls.addInput(chunk);
      case "tool-input-available":
        return yield* parts.calls.end(chunk);
      case "tool-input-error":
        yield* parts.calls.end(chunk);
        return yield* this.#result({ toolCallId: chunk.toolCallId }, chunk.errorText, { failed: true });
      case "tool-output-available":
        if (!chunk.preliminary) yield* this.#result(chunk, chunk.output, outputMetadata(chunk.output));
        return;
      case "tool-output-error":
        return yield* this.#result(chunk, chunk.errorText, { failed: true });
      case "tool-output-denied":
        return yield* this.#result(chunk, { status: "denied" }, { denied: true });
      case "tool-approval-request":
        return outcome.openApproval(chunk);
      case "tool-approval-response":
        return outcome.closeApproval(chunk);
      case "start-step":
        return parts.startStep();
      case "finish-step":
        return yield* parts.calls.finishStep();
      case "reset-step":
        // This withdraws the texts and tool calls of the current step from the transcript.
        return yield* parts.resetStep();
      case "start":
        return outcome.mergeMetadata(chunk);
      case "finish":
        return outcome.finish(chunk);
      case "abort":
        this.ended = true;
        yield* parts.endAll();
        return yield { type: "RUN_FINISHED", outcome: { type: "cancelled" } };
      case "error":
        this.ended = true;
        return yield { type: "RUN_ERROR", message: chunk.errorText };
    }
    // AG-UI has no event for any other chunk, so it becomes a CUSTOM event. A `transient` chunk is not stored.
    outcome.mergeMetadata(chunk);
    if (!chunk.transient) yield parts.custom(chunk);
  }

  /**
   * Yields the last events of the run.
   * @param {import("../../types.js").Usage[]} [entries] of the model calls, if the source is a result of `streamText`
   * @returns {Generator<any, void, void>}
   */
  *end(entries) {
    yield* this.#parts.endAll();
    yield this.#outcome.terminalEvent(entries, (toolCallId) => this.#parts.calls.isWithdrawn(toolCallId));
  }

  /**
   * Yields the TOOL_CALL_RESULT of a tool call, unless the call has a result already.
   * @param {any} chunk
   * @param {unknown} output
   * @param {Record<string, unknown>} [resultMetadata] such as `{ failed: true }`
   */
  *#result({ toolCallId, providerMetadata }, output, resultMetadata) {
    if (!this.#parts.calls.recordResult(toolCallId)) return; // the SDK may report an error twice
    const { metadata: _, ...event } = resultEvent(toolCallId, output);
    yield { ...event, messageId: `${toolCallId}:result`, ...metadataOf({ providerMetadata }, resultMetadata) };
  }
}
