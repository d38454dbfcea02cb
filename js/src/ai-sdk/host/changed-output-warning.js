// The step of a tool publishes its output before the SDK calls hooks such as `onToolExecutionEnd`. If a hook changes
// or replaces that output, for example to mask a card number, only the next model call gets the change. The chat and
// all later turns have the original. This file warns about that.
import { warnOnce } from "../../warnings.js";
import { jsonOf } from "./durable-tools.js";

/** Compares the outputs that the SDK reports with what their steps have stored. */
export class ChangedOutputWarning {
  /**
   * The outputs that the SDK has not reported yet, by the ids of their calls.
   * @type {Map<string, unknown>}
   */
  #snapshots = new Map();

  /**
   * Notes the output of a step, and returns it.
   * @param {string} toolCallId
   * @param {unknown} output
   */
  remember(toolCallId, output) {
    this.#snapshots.set(toolCallId, snapshotOf(output));
    return output;
  }

  /** @param {{ type: string, toolCallId: string, toolName: string, output?: unknown }} part of the SDK's stream */
  check({ type, toolCallId, toolName, output }) {
    const stored = this.#snapshots.get(toolCallId);
    if (!this.#snapshots.delete(toolCallId) || type !== "tool-result" || Object.is(stored, snapshotOf(output))) return;
    warnOnce(
      `a callback has changed the output of the tool ${toolName}, but the chat and later prompts have the original. Change it inside execute`,
    );
  }
}

/**
 * Returns a value that a later change of the output does not affect. The SDK can report a missing output as null.
 * @param {unknown} output
 */
const snapshotOf = (output) => (output && typeof output === "object" ? jsonOf(output) : (output ?? null));
