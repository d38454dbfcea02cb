// Steps with the same name are numbered in the order of their calls. So their order matters:
//
//   first host       result login#1, call fetch#1 for Ann, call fetch#2 for Bob
//   after a deploy   call fetch#1 for Bob, result login#1, call fetch#2 for Ann
//
// Bob now gets Ann's stored result. The host cannot prevent that, but it can see a sign of it, and warn: fetch#1 is
// *early*, because it comes before a result that it followed on the first host, and its name is used more than once.
import { isModelCall } from "./dropped-model-calls.js";
import { withoutNumber } from "./step-record.js";

/** Detects the first early step whose name is used more than once. */
export class SameNameWarning {
  #recorded;
  #onReordered;
  /**
   * The last early step of each name. If the records lack fetch#2, an early fetch#1 waits here for a call of fetch#2.
   * @type {Map<string, string>}
   */
  #earlyByName = new Map();
  /**
   * The detected step.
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
    if (this.reordered) return;
    if (!isEarly && this.#earlyByName.size === 0) return;
    const name = withoutNumber(step);
    // Model calls with one name have the same request, so their order does not matter.
    if (isEarly && !isModelCall(step)) this.#earlyByName.set(name, step);
    const nameRepeats = step !== `${name}#1` || this.#recorded.has(`${name}#2`);
    if (!nameRepeats) return;
    this.reordered = this.#earlyByName.get(name);
    if (this.reordered) this.#onReordered?.(this.reordered);
  }
}

/** @param {string} step */
export const reorderedText = (step) =>
  `The step ${step} is called earlier than its record says, so the steps with this name can get each other's results. ` +
  "Keep the old order for open runs, and name each step after its item.";
