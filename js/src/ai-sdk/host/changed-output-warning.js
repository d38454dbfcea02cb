// The step of a tool publishes its output before the SDK calls hooks such as `onToolExecutionEnd`. If a hook changes
// that object, for example to mask a card number, only the next model call gets the change. The chat and all later
// turns have the original. This file warns about that.
import { warnOnce } from "../../warnings.js";
import { jsonOf } from "./durable-tools.js";

/** Compares the outputs that the SDK reports with what their steps have stored. */
export class ChangedOutputWarning {
  /** @type {WeakMap<object, string | undefined>} */
  #storedJson = new WeakMap();

  /**
   * Notes the output of a step, and returns it.
   * @param {unknown} output
   */
  remember(output) {
    if (typeof output === "object" && output !== null) this.#storedJson.set(output, jsonOf(output));
    return output;
  }

  /** @param {{ toolName: string, output?: any }} part of the SDK's stream */
  check({ toolName, output }) {
    if (!this.#storedJson.has(output) || this.#storedJson.get(output) === jsonOf(output)) return;
    warnOnce(
      `a callback has changed the output of the tool ${toolName}, but the chat and later prompts have the original. Change it inside execute`,
    );
  }
}
