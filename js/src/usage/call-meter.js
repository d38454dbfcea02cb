// Each model call has *usage records* of its own, and so has each billed attempt. The last one of a call counts:
//
//   { modelCall: id, pending: [entry] }                the call was sent. It is written again when early counts arrive
//   { modelCall: id, usage: [entry] }                  its final counts, with one entry for each billed pass
//   { modelCall: id, usage: [entry], partial: true }   it has ended without them
//   { modelCall: id, usage: [] }                       it was free
//
// The node prices each entry by itself, and marks a sum that has a call without final counts.
import { isStepRecord } from "../events.js";
/** @import { Usage } from "../types.js" */

/**
 * @typedef {Object} Report collects the usage of one call, from what a provider or a framework sends
 * @property {(item: any) => void} add
 * @property {boolean} hasCounts
 * @property {() => Usage[]} entries
 * @typedef {{ pending?: Usage[], usage?: Usage[], partial?: true }} CallState the fields of a record beside its id
 */

/** @param {any} event */
export const isUsageRecord = (event) => isStepRecord(event) && typeof event.event?.modelCall === "string";

/** Makes the usage records of one model call. Only the first of the methods that end the call has an effect. */
export class CallMeter {
  #report;
  #write;
  #hasEarlyCounts = false;
  hasEnded = false;

  /**
   * Create it directly before the request is sent.
   * @param {Report} report
   * @param {(state: CallState, isNeedless?: boolean) => void} write
   */
  constructor(report, write) {
    this.#report = report;
    this.#write = write;
    write({ pending: report.entries() });
  }

  /** @param {unknown} item the next frame, part or chunk of the reply */
  add(item) {
    if (this.hasEnded) return;
    this.#report.add(item);
    if (this.#hasEarlyCounts || !this.#report.hasCounts) return;
    this.#hasEarlyCounts = true;
    this.#write({ pending: this.#report.entries() });
  }

  /** Ends a call whose whole reply has come. */
  finish() {
    this.#end(() => ({ usage: this.#report.entries() }));
  }

  /** Ends a call that was stopped or has broken off. */
  cut() {
    this.#end(() => ({ usage: this.#report.entries(), partial: true }));
  }

  /** Ends a call that costs nothing. */
  free() {
    this.#end(() => ({ usage: [] }));
  }

  /** Ends a call that another meter counts. It needs a record only if the log has an earlier one. */
  withdraw() {
    this.#end(() => ({ usage: [] }), true);
  }

  /**
   * Ends a call that has failed before any reply. Only an HTTP error shows that the provider has done no work.
   * @param {number | undefined} status
   */
  reject(status) {
    if (Number(status) >= 300) this.free();
    else this.cut();
  }

  /**
   * @param {() => CallState} state
   * @param {boolean} [isNeedless]
   */
  #end(state, isNeedless) {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#write(state(), isNeedless);
  }
}
