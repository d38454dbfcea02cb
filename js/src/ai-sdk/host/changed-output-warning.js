// The step of a tool publishes its output before the SDK calls hooks such as `onToolExecutionEnd`. If a hook changes
// or replaces that output, for example to mask a card number, only the next model call gets the change. The chat and
// all later turns have the original. This file warns about that.
import { warnOnce } from "../../warnings.js";
import { jsonOf } from "./durable-tools.js";

/** @typedef {{ type: string, toolCallId: string, toolName: string, output?: unknown }} Outcome */

/** Compares the outputs that the SDK reports with what their steps have stored. */
export class ChangedOutputWarning {
  /**
   * The outputs that the SDK has not reported yet, by the ids of their calls.
   * @type {Map<string, unknown>}
   */
  #snapshots = new Map();
  /**
   * The outcomes that callbacks can still change, each with what its step has stored.
   * @type {Map<Outcome, unknown>}
   */
  #reported = new Map();

  /**
   * Notes the output of a step, and returns it.
   * @param {string} toolCallId
   * @param {unknown} output
   */
  remember(toolCallId, output) {
    this.#snapshots.set(toolCallId, snapshotOf(output));
    return output;
  }

  /**
   * Checks an outcome that the SDK reports, and keeps it, because `onStepEnd` gets the same object later.
   * @param {Outcome} part of the SDK's stream
   */
  watch(part) {
    const stored = this.#snapshots.get(part.toolCallId);
    if (!this.#snapshots.delete(part.toolCallId) || part.type !== "tool-result") return;
    warnIfChanged(part, stored);
    this.#reported.set(part, stored);
  }

  /** Checks the reported outcomes again, and forgets them. */
  checkLastTime() {
    for (const [part, stored] of this.#reported) warnIfChanged(part, stored);
    this.#reported.clear();
  }
}

/**
 * @param {Outcome} part
 * @param {unknown} stored
 */
function warnIfChanged({ toolName, output }, stored) {
  if (Object.is(stored, snapshotOf(output))) return;
  warnOnce(
    `a callback has changed the output of the tool ${toolName}, but the chat and later prompts have the original. Change it inside execute`,
  );
}

/**
 * Returns a value that a later change of the output does not affect. The SDK can report a missing output as null.
 * @param {unknown} output
 */
const snapshotOf = (output) => (output && typeof output === "object" ? jsonOf(output) : (output ?? null));
