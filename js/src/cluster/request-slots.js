// Short requests take turns, because each needs a connection, and so an open file.
import { RunlogError } from "../errors.js";
import { onAbort, shared } from "../platform/abort-signals.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";

/** How many short requests of one kind a client sends at once. */
const slotsOfAKind = 64;
/** Writes to these routes append, or get or keep a lease. */
const ofHosts = /^\/v1\/(append|cancels|claims|leases|locks|test|runs\/[^/]+\/events)\b/;

/** Has slots for each kind, so that a host can read and a user can cancel while thousands of runs are created. */
export class ShortRequests {
  #reads = new Slots();
  #writes = new Slots();
  #cancels = new Slots();

  /**
   * Returns nothing for a request that must not wait, or that can take long.
   * @param {string} path
   * @param {import("./nodes.js").Init} init
   */
  slotsFor(path, { method = "GET", headers, urgent, polls }) {
    // A Worker limits its connections itself. It also drops requests without an error, and their slots would stay
    // taken.
    if (isBoundToRequests()) return undefined;
    if (urgent || polls || headers?.["Run-Epoch"] || headers?.Accept === "text/event-stream") return undefined;
    if (method === "GET") return this.#reads;
    if (ofHosts.test(path)) return undefined;
    return path.endsWith("/cancel") ? this.#cancels : this.#writes;
  }
}

/** Lets attempts take turns, in the order of their arrival. */
class Slots {
  #free = slotsOfAKind;
  /** @type {Set<() => void>} */
  #waiting = new Set();
  #answeredAt = 0;
  /**
   * The failure of the last attempt, if no working node has answered it.
   * @type {RunlogError | undefined}
   */
  #outage;

  /** Reports whether it has got a slot at once. */
  take() {
    if (this.#free === 0) return false;
    this.#free--;
    return true;
  }

  /**
   * Gets a slot after `take` has failed, and resolves with the request's new deadline. The wait counts only since the
   * last answer to another request. So a long queue fails no request, and an outage fails all of them in about their
   * usual time.
   * @param {number} deadline
   * @param {AbortSignal | undefined} signal
   */
  async wait(deadline, signal) {
    const since = Date.now();
    await new Promise((resolve, reject) => {
      const begin = () => resolve(unfollow());
      this.#waiting.add(begin);
      const unfollow = onAbort(shared(signal), (why) => {
        this.#waiting.delete(begin);
        reject(why);
      });
    });
    deadline += Math.max(0, this.#answeredAt - since);
    const cause = this.#outage;
    if (!cause || Date.now() < deadline) return deadline;
    this.release(cause);
    throw new RunlogError("unreachable", `the requests before this one keep failing: ${cause.message}`, { cause });
  }

  /**
   * Gives a slot to the next attempt.
   * @param {RunlogError | undefined} failure of the one that had it
   */
  release(failure) {
    this.#outage = failure?.code === "unreachable" || (failure?.status ?? 0) >= 500 ? failure : undefined;
    if (!this.#outage) this.#answeredAt = Date.now();
    const [next] = this.#waiting;
    if (this.#waiting.delete(next)) next();
    else this.#free++;
  }
}
