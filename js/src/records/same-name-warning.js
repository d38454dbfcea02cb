// Steps with the same name are numbered in the order of their calls: `fetch#1`, `fetch#2`. If a new host calls them in
// another order, for example after a deploy, they get each other's stored results. The host cannot prevent that, but
// this file detects a sign of it, so that the host can warn.
import { isModelCall } from "./dropped-model-calls.js";

/** @param {string} name */
export const withoutNumber = (name) => name.slice(0, name.lastIndexOf("#"));

/**
 * Detects a step that is called early, and whose name is used more than once. A call is early if it comes before a
 * result that it followed on an earlier host. Such a call may come from another branch of the code than it did then.
 */
export class SameNameOrder {
  #recorded;
  #onReordered;
  /**
   * The last early step, by its name without the number. It is kept because the name may repeat only later: if
   * `fetch#1` is early and has no recorded `fetch#2`, it is reported when this host calls `fetch#2`.
   * @type {Map<string, string>}
   */
  #early = new Map();
  /**
   * The first early step whose name repeats.
   * @type {string | undefined}
   */
  reordered;

  /**
   * @param {Map<string, unknown>} recorded the steps that earlier hosts have called, by their numbered names
   * @param {(step: string) => void} [onReordered]
   */
  constructor(recorded, onReordered) {
    this.#recorded = recorded;
    this.#onReordered = onReordered;
  }

  /**
   * Records that this host calls a step.
   * @param {string} step
   * @param {boolean} isEarly
   */
  call(step, isEarly) {
    if (this.reordered || (!isEarly && this.#early.size === 0)) return;
    const name = withoutNumber(step);
    // Model calls with one name have the same request, so their order does not matter.
    if (isEarly && !isModelCall(step)) this.#early.set(name, step);
    const nameRepeats = step !== `${name}#1` || this.#recorded.has(`${name}#2`);
    if (nameRepeats) this.reordered = this.#early.get(name);
    if (this.reordered) this.#onReordered?.(this.reordered);
  }
}

/** @param {string} step */
export const reorderedText = (step) =>
  `The step ${step} is called earlier than its record says, so the steps with this name can get each other's results. ` +
  "Keep the old order for open runs, and name each step after its item.";
