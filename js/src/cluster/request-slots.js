// Limits how many short requests a client sends at once. Each needs a connection, and so a file descriptor.
import { RunlogError } from "../errors.js";
import { onAbort, sharedSignal } from "../platform/abort-signals.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";

/** How many short requests of one kind a client sends at once. */
const slotsPerKind = 64;
/**
 * A host needs these routes to append, to get or keep a lease or lock, to learn of cancels, and to read the test clock.
 * Writes to them never wait for a slot.
 */
const hostRoutes = /^\/v1\/(append|cancels|claims|leases|locks|test|runs\/[^/]+\/events)\b/;

/**
 * Has separate slots for each kind of request. So a host can read, and a user can cancel, while thousands of runs are
 * created.
 */
export class RequestSlots {
  #reads = new Slots();
  #writes = new Slots();
  #cancels = new Slots();

  /**
   * Returns the slots for a request, or undefined if it must not wait or can take long.
   * @param {string} path
   * @param {import("./nodes.js").Init} init
   */
  slotsFor(path, { method = "GET", headers, urgent, polls }) {
    // A Cloudflare Worker limits its connections itself. It also drops requests without an error, and their slots would
    // never be released.
    if (isBoundToRequests()) return undefined;
    // A lease or a cancel depends on an `urgent` request. A request with Run-Epoch is a write of the run's host. Long
    // polls and event streams would keep a slot for long.
    if (urgent || polls || headers?.["Run-Epoch"] || headers?.Accept === "text/event-stream") return undefined;
    if (method === "GET") return this.#reads;
    if (hostRoutes.test(path)) return undefined;
    return path.endsWith("/cancel") ? this.#cancels : this.#writes;
  }
}

/** A semaphore that gives its slots to attempts in the order of their arrival. */
class Slots {
  #free = slotsPerKind;
  /** @type {Set<() => void>} */
  #waiting = new Set();
  #lastResponseAt = 0;
  /**
   * The failure of the last attempt, if no working node has responded to it.
   * @type {RunlogError | undefined}
   */
  #outage;

  /** Takes a free slot without waiting. It reports whether there was one. */
  take() {
    if (this.#free === 0) return false;
    this.#free--;
    return true;
  }

  /**
   * Waits for a slot after `take` has failed, and resolves with the request's new deadline. Only the wait since the
   * last response to another request counts for that deadline. So a long queue fails no request, and an outage fails
   * all of them in about their usual time.
   * @param {number} deadline
   * @param {AbortSignal | undefined} signal
   */
  async wait(deadline, signal) {
    const since = Date.now();
    await new Promise((resolve, reject) => {
      const begin = () => {
        stopListening();
        resolve(undefined);
      };
      this.#waiting.add(begin);
      const stopListening = onAbort(sharedSignal(signal), (why) => {
        this.#waiting.delete(begin);
        reject(why);
      });
    });
    // If other requests have got responses during the wait, the cluster was working, so that time does not count.
    deadline += Math.max(0, this.#lastResponseAt - since);
    const cause = this.#outage;
    if (!cause || Date.now() < deadline) return deadline;
    // The deadline has passed during an outage. Pass the slot on, and fail without an attempt.
    this.release(cause);
    throw new RunlogError("unreachable", `the requests before this one keep failing: ${cause.message}`, { cause });
  }

  /**
   * Gives a slot to the next attempt.
   * @param {RunlogError | undefined} failure of the attempt that had the slot
   */
  release(failure) {
    const isOutage = failure?.code === "unreachable" || (failure?.status ?? 0) >= 500;
    this.#outage = isOutage ? failure : undefined;
    if (!this.#outage) this.#lastResponseAt = Date.now();
    // The oldest waiter gets the slot. If nobody waits, `next` is undefined, and the slot becomes free.
    const [next] = this.#waiting;
    if (this.#waiting.delete(next)) next();
    else this.#free++;
  }
}
