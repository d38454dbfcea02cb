// What the records of a run say about one step. For example, after `begin`, `retry` and `begin`, the step has two
// attempts and one failure, and is cut off.
import { unstoredCode } from "../steps/errors.js";
import { prefixOf } from "./step-record.js";
/** @import { Finished, Stored } from "./step-record.js" */

export class StepState {
  attempts = 0;
  /** The number of failed attempts that count towards the step's limit. */
  failures = 0;
  /** Whether the last attempt has no end. */
  isCutOff = false;
  /** Whether the step has a position in the recorded order. StepHistory sets it. */
  wasCalled = false;
  /**
   * The last record. It can say when a wait ends, or the next attempt begins.
   * @type {{ until?: number, clock?: import("../lease/clock.js").Stamp } | undefined}
   */
  last;
  /**
   * The record of the outcome.
   * @type {Finished | undefined}
   */
  finished;

  /** @param {Stored} stored */
  addStart({ record }) {
    this.last = record;
    this.isCutOff = true; // until a later record ends the attempt
    this.attempts++;
  }

  /** @param {Stored} stored */
  addOutcome({ record, joined }) {
    this.last = record;
    this.isCutOff = false;
    this.finished = record;
    // The node can join a start record and its outcome into one record.
    if (joined) this.attempts++;
  }

  /** @param {Stored} stored says that an attempt has failed, and that another one follows */
  addRetry({ record }) {
    this.last = record;
    this.isCutOff = false;
    // `retried` marks a record from a failed run that this run continues. The step gets all its attempts again.
    if (!record.retried) this.failures++;
  }

  /**
   * Prepares the step for the next attempt of a step around it. If it has failed, it then runs again.
   * @param {string} name of this step
   */
  resetForOuterRetry(name) {
    this.failures = 0;
    this.last = undefined;
    const hasFailed = typeof this.finished?.error === "string";
    // Two errors stay. The conversation has that of a tool as the result of the tool call. And a step that could not
    // store its result has had its effect.
    const isTool = name.startsWith("tool:", prefixOf(name).length);
    const isResultUnstored = this.finished?.code === unstoredCode;
    if (hasFailed && !isTool && !isResultUnstored) this.finished = undefined;
  }
}
