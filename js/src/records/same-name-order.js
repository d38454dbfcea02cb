// Steps with the same name are numbered in the order of their calls. If a new host calls them in another order, they
// get each other's results.
import { isModelCall } from "./model-calls.js";

/** @param {string} name */
export const withoutNumber = (name) => name.slice(0, name.lastIndexOf("#"));

/**
 * Detects a changed order. A call is early if it comes before a result that it followed on an earlier host. Such a call
 * can be from another branch of the code.
 */
export class SameNameOrder {
  #recorded;
  #onReordered;
  /**
   * The first early step with each name.
   * @type {Map<string, string>}
   */
  #early = new Map();
  /**
   * The first early step whose name repeats.
   * @type {string | undefined}
   */
  reordered;

  /**
   * @param {Map<string, unknown>} recorded the steps of the scope
   * @param {(step: string) => void} [onReordered]
   */
  constructor(recorded, onReordered) {
    this.#recorded = recorded;
    this.#onReordered = onReordered;
  }

  /**
   * @param {string} step
   * @param {boolean} isEarly
   */
  call(step, isEarly) {
    if (this.reordered || (!isEarly && this.#early.size === 0)) return;
    const name = withoutNumber(step);
    if (isEarly && !isModelCall(step)) this.#early.set(name, step); // model calls with one name have the same request
    const nameRepeats = step !== `${name}#1` || this.#recorded.has(`${name}#2`);
    if (nameRepeats) this.reordered = this.#early.get(name);
    if (this.reordered) this.#onReordered?.(this.reordered);
  }
}

/** @param {string} step */
export const reorderedText = (step) =>
  `The step ${step} is called earlier than its record says, so the steps with this name can get each other's results. ` +
  "Keep the old order for open runs, and name each step after its item.";
