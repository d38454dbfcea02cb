// A stand-in for the held run of the host that would take a run over. It lets `check` replay the run while its real
// host works on it: it takes no lease, and discards all writes.
import { AppendBatcher } from "../cluster/append-batching.js";
import { Clock } from "../lease/clock.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { HeldRun } from "../lease/held-run.js";
/** @import { Nodes, RunInfo } from "../types.js" */

/**
 * The agent gets about as much time to call a recorded step as the earlier host has needed. That host's time includes
 * its sleeps, so at most this much of it counts.
 */
const maxEarlierHostMs = 10_000;

export class ReadOnlyRun extends HeldRun {
  /**
   * @param {Nodes} nodes
   * @param {RunInfo} run
   */
  constructor(nodes, run) {
    const slot = new ConcurrencySlots(1, { onFree() {}, onLack() {} }).assign();
    const claim = {
      slot,
      limited: false, // no concurrency limit of the cluster applies
      hasNoStepRecords: false,
      callerRunId: run.callerRunId,
      clock: new Clock(),
    };
    super(nodes, new AppendBatcher(nodes), {
      ...run,
      holder: "check",
      // The epoch of a takeover, which is at least 2.
      epoch: Math.max(run.epoch, 1) + 1,
      leaseMs: 0,
      takeoverMs: 0,
      askedAt: 0,
      claim,
    });
    // With `onlyReads`, the execution stops at the first step that has no record, instead of running it.
    this.test = { earlierMs: maxEarlierHostMs, onlyReads: true };
  }

  async append() {
    return { tail: this.tail, exact: true };
  }

  async appendWhole() {}

  async appendLast() {}

  async release() {}
}
