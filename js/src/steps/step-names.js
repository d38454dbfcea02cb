// A new host finds the stored result of a step by its full name. That has the names of the steps around it, and counts
// the uses of each name: `order#1/charge#2` is the second step `charge` inside the first step `order`.

/** Numbers the steps directly inside one scope, which is the agent or the function of a step. */
export class StepNumbers {
  /**
   * How often each step name was used.
   * @type {Map<string, number>}
   */
  #counts = new Map();
  /**
   * The names that may be used only once, because their number could differ on a new host.
   * @type {Set<string> | undefined}
   */
  #singleUseNames;

  /** @param {string} name */
  countOf(name) {
    return this.#counts.get(name) ?? 0;
  }

  /**
   * Counts a use of a name, and returns its number.
   * @param {string} name
   * @param {boolean | undefined} mayBeInOtherScope the runtime cannot tell whether the caller is inside another step
   */
  next(name, mayBeInOtherScope) {
    const count = this.countOf(name) + 1;
    if (mayBeInOtherScope) {
      this.#singleUseNames ??= new Set();
      this.#singleUseNames.add(name);
    }
    if (count > 1 && this.#singleUseNames?.has(name)) {
      throw new TypeError(
        `this runtime cannot tell whether the step ${name} is inside another step. Give it a name that is used once, or call \`step.step\` of the outer step`,
      );
    }
    this.#counts.set(name, count);
    return count;
  }
}

/**
 * Percent-encodes `%`, `/` and `#`, which have a meaning in the full name of a step.
 * @param {string} name
 */
export const escaped = (name) => (/[%/#]/.test(name) ? name.replace(/[%/#]/g, encodeURIComponent) : name);
