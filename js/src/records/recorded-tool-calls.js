// A tool call and its result can be in different runs: one run asks for an approval, and the next one executes the
// tool. A retry also inherits the calls of the failed runs. This file tracks which calls a run has made, and which
// results are stored, so that a new host stores none of them twice.
/** @import { Json } from "../types.js" */

/** The tool calls of a run and of the runs that it retries. */
export class RecordedToolCalls {
  /**
   * The ids of all these calls.
   * @type {Set<string>}
   */
  ids = new Set();
  /**
   * Those of `ids` that have no stored result. The durable fetch and its tools also update this set.
   * @type {Set<string>}
   */
  idsWithoutResult = new Set();
  /**
   * The TOOL_CALL_RESULTs that this run has stored for tool calls of other runs, by tool call id.
   * @type {Map<string, Json>}
   */
  resultsForOtherRuns = new Map();
  /**
   * The ids of the calls for which a retried run has stored a result.
   * @type {Set<string>}
   */
  #idsWithRetriedResult = new Set();

  /**
   * Adds the calls and the results of the retried runs.
   * @param {string[] | undefined} callIds
   * @param {string[] | undefined} idsWithResult
   */
  addRetried(callIds, idsWithResult) {
    for (const id of callIds ?? []) this.ids.add(id);
    this.#idsWithRetriedResult = new Set(idsWithResult);
    for (const id of this.ids) if (!this.#idsWithRetriedResult.has(id)) this.idsWithoutResult.add(id);
  }

  /**
   * Adds the next event of this run.
   * @param {Json} event
   */
  addEvent(event) {
    const { type, toolCallId } = event;
    if (type === "TOOL_CALL_START") {
      this.ids.add(toolCallId);
      this.idsWithoutResult.add(toolCallId);
    } else if (type === "TOOL_CALL_RESULT") {
      this.idsWithoutResult.delete(toolCallId);
      if (!this.ids.has(toolCallId)) this.resultsForOtherRuns.set(toolCallId, event);
    }
  }

  /**
   * Reports whether this run or a retried run has stored the result for a call of another run.
   * @param {string} id
   */
  hasStoredResult(id) {
    return this.resultsForOtherRuns.has(id) || this.#idsWithRetriedResult.has(id);
  }
}
