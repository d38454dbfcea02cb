// The tool calls of the run view, with what other runs have done with them. The getters return what was loaded last,
// and start a request if that can be out of date.
//
// The related calls can cost the node the history of a whole thread. So they are not loaded with each moment of the
// run, but in requests of their own, with pauses between them.
import { LatestRequest, paced } from "../api/latest-request.js";
import { statusInRun, statusInThread } from "../interrupts/call-status.js";
import { notStreamed, relatedCalls, withRelatedOutcomes } from "./calls-across-runs.js";
import { logOnly } from "./on-demand-data.js";

/** @import { Call, Run, ShownCall } from "../types.d.ts" */

/** @type {Call[]} */
const noCalls = [];

export class RunCalls {
  #view;
  #related;
  #relatedInPast;
  /** The timeline draws its picture again for each new array, so the last one is kept with its sources. */
  #wholeRun = { own: noCalls, related: noCalls, calls: noCalls };

  /** @param {import("./view-controller.js").RunView} view */
  constructor(view) {
    this.#view = view;
    const { id, frame } = view;
    const loadPast = async (/** @type {string} */ at) => ({
      at: Number(at),
      calls: await relatedCalls(id, Number(at)),
    });
    this.#related = new LatestRequest(
      frame,
      paced(() => relatedCalls(id)),
      logOnly,
    );
    this.#relatedInPast = new LatestRequest(frame, paced(loadPast), logOnly);
  }

  /** The thread, if the shown moment is the end of a run with interrupts. */
  get thread() {
    return this.#view.moment.run.status === "waiting" ? this.#view.data.thread.want("")?.thread : undefined;
  }

  /** The calls that the whole run shares with earlier and later runs. */
  get related() {
    if (!this.#view.present) return noCalls;
    const { run, tools, messages, omitted } = this.#view.present.moment;
    // The result of an earlier run's call is a message. The cursor changes with each event of a later run.
    const key = [tools.length, messages.length + omitted, run.ended, this.#threadCursor(run, tools)].join();
    return this.#related.want(key) ?? noCalls;
  }

  /**
   * The thread is loaded if a later run can change a call: one that has not succeeded, or any call after a retry.
   * @param {Run} run
   * @param {Call[]} calls
   */
  #threadCursor(run, calls) {
    const { data, retry } = this.#view;
    const canChange = run.ended && calls.some((call) => call.outcome !== "succeeded" || retry.next.value);
    return (canChange ? data.thread.want("") : data.thread.value)?.thread.cursor;
  }

  /** The calls of earlier runs that the run has continued without streaming them. undefined: they are not loaded yet. */
  get continued() {
    const { related } = this;
    return this.#related.key === undefined ? undefined : notStreamed(related);
  }

  /** The calls that the whole run has streamed. */
  get ofWholeRun() {
    const { related } = this;
    const own = this.#view.tools;
    if (own !== this.#wholeRun.own || related !== this.#wholeRun.related)
      this.#wholeRun = { own, related, calls: withRelatedOutcomes(own, related) };
    return this.#wholeRun.calls;
  }

  /** @returns {ShownCall[]} the calls at the shown moment, those of earlier runs first */
  get shown() {
    const { id, at, moment, run } = this.#view;
    const related = at === null ? this.related : this.#relatedAt(moment.offset);
    const thread = at === null ? this.thread : undefined;
    const { pendingInterrupts } = run;
    const shownRun = { ...moment.run, pendingInterrupts };
    // The interrupts of a thread name a call by its id in the thread.
    const inThread = new Map(related.map((call) => [call.ownCallId, call]));
    return [...notStreamed(related), ...withRelatedOutcomes(moment.tools, related)].map((call) => ({
      ...call,
      shownStatus: thread
        ? statusInThread(call.runId ? call : (inThread.get(call.toolCallId) ?? { ...call, runId: id }), thread)
        : statusInRun(call, shownRun),
    }));
  }

  /** @param {number} offset */
  #relatedAt(offset) {
    if (this.related.every((call) => call.runId === this.#view.id)) return noCalls; // only earlier runs count here
    const loaded = this.#relatedInPast.want(String(offset));
    // While the user drags the slider, the calls of an earlier moment can stay. Those of a later one would be wrong.
    return loaded && loaded.at <= offset ? loaded.calls : noCalls;
  }
}
