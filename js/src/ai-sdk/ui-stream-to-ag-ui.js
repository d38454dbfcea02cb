// Translates the UI message stream of the Vercel AI SDK into AG-UI events, for agents that do not use runlog's steps.
// The stream consists of chunks, such as `text-delta`. In the names of chunks, a "step" is the SDK's word for one model
// call with its tool calls. This file handles tool results, approvals and the end of the run. ui-parts-to-ag-ui.js
// handles texts and tool calls.
import { resultEvent } from "../events.js";
import { usageByModel } from "../records/terminal-event.js";
import { iterate } from "../event-sources/source-iteration.js";
import { outputMetadata } from "./tool-result-metadata.js";
import { metadataOf, PartTranslator } from "./ui-parts-to-ag-ui.js";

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
  const stream = isResult ? source.toUIMessageStream({ sendSources: true }) : source;
  const translation = new Translation(runId);
  const chunks = { [Symbol.asyncIterator]: () => /** @type {AsyncIterator<any>} */ (iterate(stream)) };
  for await (const chunk of chunks) {
    yield* translation.of(chunk);
    if (translation.ended) return;
  }
  yield* translation.end(isResult ? await source.steps : undefined);
}

/** Turns the chunks of one stream into the events of one run. */
class Translation {
  #parts;
  /**
   * The interrupts of the open approval requests, by id.
   * @type {Map<string, object>}
   */
  #approvals = new Map();
  /** @type {string | undefined} */
  #finishReason;
  /**
   * The metadata of the SDK's message.
   * @type {any}
   */
  #metadata;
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
    switch (chunk.type) {
      case "text-start":
      case "reasoning-start":
        return yield* parts.startText(chunk);
      case "text-delta":
      case "reasoning-delta":
        return yield* parts.addText(chunk);
      case "text-end":
      case "reasoning-end":
        return yield* parts.endText(chunk);
      case "tool-input-start":
        return yield* parts.startCall(chunk);
      case "tool-input-delta":
        return yield* parts.addInput(chunk);
      case "tool-input-available":
        return yield* parts.endCall(chunk);
      case "tool-input-error":
        yield* parts.endCall(chunk);
        return yield* this.#result({ toolCallId: chunk.toolCallId }, chunk.errorText, { failed: true });
      case "tool-output-available":
        if (!chunk.preliminary) yield* this.#result(chunk, chunk.output, outputMetadata(chunk.output));
        return;
      case "tool-output-error":
        return yield* this.#result(chunk, chunk.errorText, { failed: true });
      case "tool-output-denied":
        return yield* this.#result(chunk, { status: "denied" }, { denied: true });
      case "tool-approval-request":
        if (!chunk.isAutomatic) this.#approvals.set(chunk.approvalId, interruptOf(chunk));
        return;
      case "tool-approval-response":
        this.#approvals.delete(chunk.approvalId);
        return;
      case "start-step":
        return parts.startStep();
      case "finish-step":
        return yield* parts.finishStep();
      case "reset-step":
        return yield* parts.resetStep();
      case "start":
        return this.#mergeMetadata(chunk);
      case "finish":
        this.#finishReason = chunk.finishReason ?? this.#finishReason;
        return this.#mergeMetadata(chunk);
      case "abort":
        this.ended = true;
        yield* parts.endAll();
        return yield { type: "RUN_FINISHED", outcome: { type: "cancelled" } };
      case "error":
        this.ended = true;
        return yield { type: "RUN_ERROR", message: chunk.errorText };
    }
    // AG-UI has no event for any other chunk.
    this.#mergeMetadata(chunk);
    if (!chunk.transient) yield parts.custom(chunk);
  }

  /**
   * Ends the run. If the user must approve a call, the run waits for the decision.
   * @param {any[]} [steps] the model calls, if the source is a result of `streamText`. Without them, the token usage
   *   comes from the metadata of the message
   * @returns {Generator<any, void, void>}
   */
  *end(steps) {
    yield* this.#parts.endAll();
    const finishReason = this.#finishReason;
    if (finishReason === "error")
      return yield {
        type: "RUN_ERROR",
        message: "The model ended its answer with an error.",
        code: "model_error",
        metadata: { finishReason },
      };
    const interrupts = [...this.#approvals.values()].filter(
      (/** @type {any} */ { toolCallId }) => !this.#parts.isWithdrawn(toolCallId),
    );
    const modelCalls = steps ?? [{ usage: this.#metadata?.totalUsage ?? this.#metadata?.usage }];
    const callsWithUsage = modelCalls.filter(({ usage }) => typeof usage?.totalTokens === "number");
    const usage = usageByModel(callsWithUsage.map(usageOf));
    yield {
      type: "RUN_FINISHED",
      ...(interrupts.length > 0 && { outcome: { type: "interrupt", interrupts } }),
      ...(usage.length > 0 && { usage }),
      ...metadataOf({ metadata: this.#metadata }, finishReason ? { finishReason } : undefined),
    };
  }

  /** @param {{ messageMetadata?: any }} chunk */
  #mergeMetadata({ messageMetadata }) {
    if (messageMetadata !== undefined && messageMetadata !== null)
      this.#metadata = deepMerge(this.#metadata, messageMetadata);
  }

  /**
   * Yields the TOOL_CALL_RESULT of a tool call, unless the call has a result already.
   * @param {any} chunk
   * @param {unknown} output
   * @param {Record<string, unknown>} [outcome]
   */
  *#result({ toolCallId, providerMetadata }, output, outcome) {
    if (!this.#parts.recordResult(toolCallId)) return; // the SDK may report an error twice
    const { metadata: _, ...event } = resultEvent(toolCallId, output);
    yield { ...event, messageId: `${toolCallId}:result`, ...metadataOf({ providerMetadata }, outcome) };
  }
}

/** @param {any} request */
function interruptOf({ approvalId: id, toolCallId, reason: message, signature, inputSchemaInput }) {
  return {
    id,
    reason: "tool_approval",
    toolCallId,
    ...(message && { message }),
    ...metadataOf({ signature, inputSchemaInput }),
  };
}

/** @param {any} step */
const usageOf = ({ model, usage }) => ({
  provider: model?.provider,
  model: model?.modelId,
  inputTokens: usage.inputTokens,
  outputTokens: usage.outputTokens,
  totalTokens: usage.totalTokens,
  reasoningTokens: usage.outputTokenDetails?.reasoningTokens,
  cachedInputTokens: usage.inputTokenDetails?.cacheReadTokens,
});

/**
 * Merges objects at all depths, as the SDK does with the metadata of a message.
 * @param {any} before
 * @param {any} change
 * @returns {any}
 */
function deepMerge(before, change) {
  if (change === undefined) return before;
  if (before?.constructor !== Object || change?.constructor !== Object) return change;
  const mergedFields = Object.entries(change).map(([name, value]) => [name, deepMerge(before[name], value)]);
  return { ...before, ...Object.fromEntries(mergedFields) };
}
