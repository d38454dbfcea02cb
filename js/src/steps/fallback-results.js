// Usually the step of a tool also stores the result of its call. But the hooks of a framework can change that
// result, so its adapter then publishes it later. If the run ends in between, the call gets a *fallback result*:
//
//   the tool        after a cancel    after the agent has returned or thrown
//   has finished    "withheld"        "withheld"
//   has not         "interrupted"     none
//
// Without it, the model would take a finished payment for one that was cut off, and could pay again.
//
// Two other calls get such a result after a cancel, because the host knows more than the cluster: one whose tool has
// not begun, and one that the provider has run.
import { cutOffMetadata, mayRunMark } from "../conversation/cut-off-calls.js";
import { cancelledResult, resultEvent, withheldResult } from "../events.js";

/** The fallback results of one run on this host. */
export class FallbackResults {
  /**
   * The events that end each call, by its id.
   * @type {Map<string, { events: object[], hasFinished: boolean }>}
   */
  #calls = new Map();

  /**
   * Records that the tool of a call runs.
   * @param {string} id
   * @param {boolean} [marksCutOff] as for its step
   */
  setRunning(id, marksCutOff) {
    const result = resultEvent(id, cancelledResult, cutOffMetadata(marksCutOff));
    this.#calls.set(id, { events: [result], hasFinished: false });
  }

  /**
   * Records that the tool of a call has not begun, and may lack its approval. The call's own mark does not say so.
   * After a cancel, its result does.
   * @param {string} id
   */
  setUnapproved(id) {
    const result = resultEvent(id, cancelledResult, { interrupted: true, ...mayRunMark(true) });
    this.#calls.set(id, { events: [result], hasFinished: false });
  }

  /**
   * Records that the provider has run a call, for which the log has no result.
   * @param {string} id
   * @param {() => object[]} eventsOf is called only after a cancel
   */
  setRunByProvider(id, eventsOf) {
    this.#calls.set(id, {
      get events() {
        return eventsOf();
      },
      hasFinished: false,
    });
  }

  /**
   * Records that the tool of a call has finished.
   * @param {string} id
   * @param {object[]} [edit] the events that show how an approver has edited the arguments
   */
  setFinished(id, edit = []) {
    this.#calls.set(id, { events: [...edit, resultEvent(id, withheldResult)], hasFinished: true });
  }

  /**
   * Records that the edit of a call is stored in another way.
   * @param {string} id
   */
  dropEdit(id) {
    if (this.#calls.get(id)?.hasFinished) this.setFinished(id);
  }

  /**
   * Records that a call needs no fallback result.
   * @param {string} id
   */
  delete(id) {
    this.#calls.delete(id);
  }

  /** Returns the events for a cancelled run, with one list for each call. */
  afterCancel() {
    return [...this.#calls.values()].map(({ events }) => events);
  }

  /**
   * Stores the results of the finished tools, when the agent and its steps have ended.
   * @param {import("../types.js").Execution} execution
   */
  async storeWithheld(execution) {
    for (const [id, { events, hasFinished }] of this.#calls) {
      if (hasFinished) await execution.storeOnce(`withheld ${id}`, events);
      this.#calls.delete(id);
    }
  }
}
