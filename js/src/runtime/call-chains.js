// Tells whether the code that calls a step has made an earlier call itself. Both agents here call "save" twice, each time
// after a timer. Only the first one has a fixed order:
//
//   for (const item of items) { await pause(); saves.push(run.step("save", …)); }
//   items.map(async (item) => { await pause(); return run.step("save", …); });
//
// Each call is noted in the async context, so the code after it still has the note after an `await`. A branch that began
// its `await` before the call does not.
import { AsyncLocalStorage } from "./async-context.js";

/**
 * @typedef {Object} Burst the promise reactions that run before the event loop continues. Their order is fixed
 * @property {symbol} owner identifies the `CallChains`. An async context can outlive the run, so it must not refer to them
 * @property {boolean} beganWithResult whether the result of a step has started it
 * @property {boolean} hasResult whether a call that was made in it has ended, or a later call of the same chain
 *
 * @typedef {Object} Link the calls that one branch has made in one burst
 * @property {Burst} burst
 * @property {Link} [before] the branch's calls before them
 */

const { process } = /** @type {any} */ (globalThis);

/** @type {{ getStore(): Link | undefined, enterWith(link: Link | undefined): void } | null | undefined} */
let storage;

/** Whether this runtime has what `CallChains` needs. Browsers and Cloudflare Workers do not. */
export function followsCalls() {
  // A storage makes the promises of the process slower, so it is only created for the first step.
  if (storage === undefined) storage = createStorage();
  return storage !== null;
}

function createStorage() {
  if (!AsyncLocalStorage || !process?.versions?.node) return null;
  try {
    const created = new AsyncLocalStorage();
    created.enterWith(undefined);
    return created;
  } catch {
    return null; // Cloudflare Workers has the method, but it throws
  }
}

/** The calls of one scope, which is the agent or the function of a step. It needs `followsCalls`. */
export class CallChains {
  #owner = Symbol();
  /** @type {Burst | undefined} */
  #burst;

  /** Notes a call in the async context of the calling code, and returns its link. */
  add() {
    const burst = this.#currentBurst();
    const last = storage?.getStore();
    if (last?.burst === burst) return last;
    // The function of a step inherits the context of its caller, whose calls belong to another scope.
    /** @type {Link} */
    const link = { burst, before: last?.burst.owner === this.#owner ? last : undefined };
    storage?.enterWith(link);
    return link;
  }

  /**
   * Notes that a call has ended. Call it before the code gets the result.
   * @param {Link} link
   */
  end(link) {
    this.#currentBurst().beganWithResult = true;
    /** @type {Link | undefined} */
    let next = link;
    while (next) {
      /** @type {Link} */
      const ended = next;
      ended.burst.hasResult = true;
      next = ended.before;
      ended.before = undefined; // otherwise a long run would keep all its links
    }
  }

  /** A burst ends with a `nextTick` from a microtask, which runs after all other reactions. */
  #currentBurst() {
    if (!this.#burst) {
      this.#burst = { owner: this.#owner, beganWithResult: false, hasResult: false };
      queueMicrotask(this.#endBurstSoon);
    }
    return this.#burst;
  }

  #endBurstSoon = () => process.nextTick(this.#endBurst);

  #endBurst = () => {
    this.#burst = undefined;
  };
}

/**
 * Reports whether a timer or a request outside steps has decided that a call comes after those of an earlier burst.
 * @param {Link} link of the call
 * @param {Burst} earlier
 */
export function racesWith(link, earlier) {
  // A new host repeats the order of results, and so of the calls that follow directly from one.
  if (link.burst.beganWithResult) return false;
  // After a result, the earlier branch may have returned to a loop, whose context has no note of its calls.
  if (earlier.hasResult) return false;
  for (let own = /** @type {Link | undefined} */ (link); own; own = own.before) if (own.burst === earlier) return false;
  return true;
}
