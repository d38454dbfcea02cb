// `run.changed(name)` lets a program change its steps while older runs are still open, like `patched` in Temporal. It
// reports whether the calling code takes the new path. That code takes the old path if an earlier host has come past
// this point without calling `changed`. The choice of the new path is stored as a *marker* step.
import { turn } from "../platform/timers.js";
import { escaped } from "./step-names.js";
/** @import { Scope, Steps } from "../types.js" */

/** Decides each change once for a scope, which is the agent or the function of a step. */
export class CodeChanges {
  #steps;
  #scope;
  /**
   * Whether the scope takes the new path, by the name of the marker.
   * @type {Map<string, Promise<boolean>>}
   */
  #results = new Map();

  /**
   * @param {Steps} steps
   * @param {Scope} scope
   */
  constructor(steps, scope) {
    this.#steps = steps;
    this.#scope = scope;
  }

  /** @param {string} change */
  takesNewPath(change) {
    const marker = `${this.#scope.prefix}%changed:${escaped(change)}#1`;
    let result = this.#results.get(marker);
    if (!result) {
      result = this.#scope.ready().then(() => this.#choosePath(marker));
      // The run must not end before the marker is stored.
      void this.#steps.track(result);
      this.#results.set(marker, result);
    }
    return result;
  }

  /** @param {string} marker */
  #choosePath(marker) {
    if (this.#fitsNewPath(marker)) return this.#storeMarker(marker);
    // The earlier host has made calls that this host has not repeated, which suggests the old path. `isCallDue` says
    // that the replay waits for such a call. If it does not, a stored result comes next. Then return false at once,
    // because during a wait that stored result would reach the agent before the result of `changed`.
    if (!this.#scope.order.isCallDue) return false;
    // A parallel branch may still make the awaited call in this turn of the event loop, so check again after it.
    return turn().then(() => (this.#fitsNewPath(marker) ? this.#storeMarker(marker) : false));
  }

  /** @param {string} marker */
  #fitsNewPath(marker) {
    const scope = this.#scope;
    const wasTakenByEarlierHost = scope.past.attemptsOf(marker) > 0;
    if (wasTakenByEarlierHost) return true;
    // `order` replays the recorded calls. `missing` is the first one that this host must make, and has not made.
    const hasRepeatedAllCalls = !scope.order.isBehind || scope.order.missing === undefined;
    return hasRepeatedAllCalls;
  }

  /** @param {string} marker */
  #storeMarker(marker) {
    return this.#steps.perform({ scope: this.#scope, name: marker, work: () => true, repeat: true });
  }
}
