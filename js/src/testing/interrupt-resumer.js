// In a crash test, the user's function `answer` stands in for the person who decides on interrupts. This file calls it
// for each new interrupt of one trial, and creates the runs that resume them.
//
// A *trial* is one execution of the agent in that test. The *subject* has the agent and the options of `crashTest`.
import { withAskedBy } from "../conversation/interrupts-and-decisions.js";
/** @import { Question } from "../../testing.js" */
/** @import { RunInfo } from "../types.js" */
/** @import { Subject, Trial } from "./trial.js" */

export class InterruptResumer {
  #trial;
  #subject;
  /**
   * The runs whose interrupts have their decisions.
   * @type {Set<string>}
   */
  #resumed = new Set();

  /**
   * @param {Pick<Trial, "log" | "prefix" | "threadId">} trial
   * @param {Subject} subject
   */
  constructor(trial, subject) {
    this.#trial = trial;
    this.#subject = subject;
  }

  /**
   * Creates the runs that resume new interrupts. It reports whether there were any.
   * @param {RunInfo[]} runs
   */
  async resumeNew(runs) {
    const { log, prefix, threadId: testedThreadId } = this.#trial;
    const { answer } = this.#subject;
    const interrupted = runs.filter(
      ({ runId, pendingInterrupts }) => answer && pendingInterrupts && !this.#resumed.has(runId),
    );
    for (const { runId, threadId, agent } of interrupted) {
      this.#resumed.add(runId);
      const resume = [];
      for await (const entry of log.interrupts({ threadId })) {
        if (entry.runId !== runId) continue;
        const interrupt = /** @type {Question} */ ({ ...entry, ...entry.interrupt });
        const payload = await answer?.(interrupt);
        resume.push(withAskedBy({ interruptId: entry.interruptId, status: "resolved", payload }, runId));
      }
      if (resume.length === 0) continue;
      // The option `metadata` is for the tested agent, and not for runs in other threads.
      const metadata = threadId === testedThreadId ? this.#subject.metadata : undefined;
      await log.ask({ resume }, { threadId, agent, metadata, runId: `${prefix}answer-${this.#resumed.size}` });
    }
    return interrupted.length > 0;
  }
}
