// The UI message stream of the Vercel AI SDK reports its outcome in several chunks: approval requests, metadata and the
// finish reason. An AG-UI run has all that in its last event. This file collects those chunks, and builds that event.
import { countsOf } from "../../usage/ai-sdk-report.js";
import { entryOf, sumsByModel } from "../../usage/entries.js";
import { metadataOf } from "../messages/event-metadata.js";

export class StreamOutcome {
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

  /** @param {any} chunk a `tool-approval-request` */
  openApproval(chunk) {
    // The SDK decides an automatic request by itself, so only the others need an interrupt.
    if (!chunk.isAutomatic) this.#approvals.set(chunk.approvalId, interruptOf(chunk));
  }

  /** @param {any} chunk a `tool-approval-response` */
  closeApproval(chunk) {
    this.#approvals.delete(chunk.approvalId);
  }

  /** @param {any} chunk a `finish` */
  finish(chunk) {
    this.#finishReason = chunk.finishReason ?? this.#finishReason;
    this.mergeMetadata(chunk);
  }

  /** @param {{ messageMetadata?: any }} chunk */
  mergeMetadata({ messageMetadata }) {
    if (messageMetadata !== undefined && messageMetadata !== null)
      this.#metadata = deepMerge(this.#metadata, messageMetadata);
  }

  /**
   * Returns RUN_FINISHED or RUN_ERROR. If the user must approve a call, the run waits for the decision.
   * @param {import("../../types.js").Usage[] | undefined} entries of the model calls. Without them, the message's
   *   metadata can have their sum
   * @param {(toolCallId: string) => boolean} isWithdrawn
   */
  terminalEvent(entries, isWithdrawn) {
    const finishReason = this.#finishReason;
    if (finishReason === "error")
      return {
        type: "RUN_ERROR",
        message: "The model ended its answer with an error.",
        code: "model_error",
        metadata: { finishReason },
      };
    const interrupts = [...this.#approvals.values()].filter(
      (/** @type {any} */ { toolCallId }) => !isWithdrawn(toolCallId),
    );
    const sum = this.#metadata?.totalUsage ?? this.#metadata?.usage;
    const usage = sumsByModel(entries ?? [entryOf({}, countsOf(sum ?? {}))]);
    return {
      type: "RUN_FINISHED",
      ...(interrupts.length > 0 && { outcome: { type: "interrupt", interrupts } }),
      ...(usage.length > 0 && { usage }),
      // This gives the field `metadata`. The first argument goes below its key "ai-sdk", and the second to its top.
      ...metadataOf({ metadata: this.#metadata }, finishReason ? { finishReason } : undefined),
    };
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
