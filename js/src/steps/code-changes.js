// `run.changed` lets a program change its steps while older runs are still open, like `patched` in Temporal:
//
//   if (await run.changed("tax")) await run.step("tax", addTax);
//   await run.step("charge", charge);
//
// A run whose earlier host has called "charge" without passing this `changed` gets false, and stays on the old path.
// Any other run gets true, and stores that as a *marker* step, so that its later hosts get true as well.
import { turn } from "../platform/timers.js";
import { escaped } from "./step-names.js";
/** @import { Execution, Scope } from "../types.js" */

/** Decides each change once for a scope. */
export class CodeChanges {
  #execution;
  #scope;
  /**
   * Whether the scope takes the new path, by the name of the marker.
   * @type {Map<string, Promise<boolean>>}
   */
  #results = new Map();

  /**
   * @param {Execution} execution
   * @param {Scope} scope
   */
  constructor(execution, scope) {
    this.#execution = execution;
    this.#scope = scope;
  }

  /** @param {string} change */
  takesNewPath(change) {
    const marker = `${this.#scope.prefix}%changed:${escaped(change)}#1`;
    let result = this.#results.get(marker);
    if (!result) {
      result = this.#scope.ready().then(() => this.#choosePath(marker));
      // The run must not end before the marker is stored.
      void this.#execution.track(result);
      this.#results.set(marker, result);
    }
    return result;
  }

  /** @param {string} marker */
  #choosePath(marker) {
    if (this.#fitsNewPath(marker)) return this.#storeMarker(marker);
    // An earlier host has called a step that this host has not called yet, such as "charge".
    const replayWaitsForCall = this.#scope.order.isCallDue;
    // A parallel branch may still make that call in this turn of the event loop, so check again after it.
    if (replayWaitsForCall) return this.#choosePathAfterTurn(marker);
    // The replay is about to return a stored result. During a wait, that would overtake the result of `changed`.
    return false;
  }

  /** @param {string} marker */
  #choosePathAfterTurn(marker) {
    return turn().then(() => {
      this.#scope.unordered.forgetCalls();
      return this.#fitsNewPath(marker) ? this.#storeMarker(marker) : false;
    });
  }

  /** @param {string} marker */
  #fitsNewPath(marker) {
    const hasMarker = this.#scope.past.attemptsOf(marker) > 0;
    if (hasMarker) return true;
    // Without a marker, the new path fits if this host has repeated all calls of the earlier hosts.
    const { order } = this.#scope;
    return !order.isBehind || order.missing === undefined;
  }

  /** @param {string} marker */
  #storeMarker(marker) {
    return this.#execution.perform({ scope: this.#scope, name: marker, work: () => true, repeat: true });
  }
}
