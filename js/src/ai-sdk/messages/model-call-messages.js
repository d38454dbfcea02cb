// In a prompt of the AI SDK, each earlier model call has two messages: an assistant message with what the model has
// sent, and a tool message with the results. This file collects their parts, and sorts them.
//
// The parts must get the order in which the SDK first gave them to the model. A provider signs its reasoning together
// with the prompt, so it can reject a prompt that does not begin with the one before.
import { defined } from "./ui-message-parts.js";

/** The two messages of one model call. Their parts are sorted by rank, and equal ranks keep their order. */
export class ModelCallMessages {
  /** @type {Array<{ rank: number, part: object }>} */
  #assistantParts = [];
  /** @type {Array<{ rank: number, part: object }>} */
  #toolParts = [];

  /**
   * @param {number} rank the index at which the model has sent the part
   * @param {object} part
   */
  addToAssistant(rank, part) {
    this.#assistantParts.push({ rank, part });
  }

  /**
   * @param {number} rank see `rankOfResult`
   * @param {object} part
   */
  addToTool(rank, part) {
    this.#toolParts.push({ rank, part });
  }

  /**
   * Adds the approval request of a tool call directly behind that call, and the response to it.
   * @param {number} rankOfCall
   * @param {any} part of a UI message
   */
  addApproval(rankOfCall, { toolCallId, approval, providerExecuted }) {
    const { id: approvalId, approved, reason, signature, inputSchemaInput } = approval;
    const request = defined({ type: "tool-approval-request", approvalId, toolCallId, signature, inputSchemaInput });
    const response = defined({ type: "tool-approval-response", approvalId, approved, reason, providerExecuted });
    this.addToAssistant(rankOfCall, request);
    this.addToTool(0, response); // the lowest rank, so it precedes the result of its call
  }

  messages() {
    return [
      { role: "assistant", content: sortedByRank(this.#assistantParts) },
      { role: "tool", content: sortedByRank(this.#toolParts) },
    ];
  }
}

/** @param {Array<{ rank: number, part: object }>} parts */
const sortedByRank = (parts) => parts.sort((a, b) => a.rank - b.rank).map(({ part }) => part);

/**
 * Returns the rank of a result in a tool message, so that results have the order that the SDK gave them:
 *   1. The results of calls without an approval request, in the order of their calls.
 *   2. The results of approved calls, in the order of the log. The run with the decisions has added them as they ended.
 *   3. The denials, which that run has added last.
 * @param {any} part
 * @param {number} logIndex the index of the result among the messages of the log
 */
export function rankOfResult({ approval, toolCallId }, logIndex) {
  // A call can be denied without any request. Its `approval` is then made up, and has the id of the call.
  const wasRequested = approval && approval.id !== toolCallId;
  if (!wasRequested) return 0;
  return approval.approved ? 1 + logIndex : Number.MAX_SAFE_INTEGER;
}
