// If a tool cannot tell which call it answers, the next request does: it has the result of each call.
import { resultEvent } from "../events.js";
import { canonical } from "../json.js";
import { perObject } from "../platform/per-object.js";
/** @import { Call } from "./tools.js" */

/** The calls of one run. */
class Pairing {
  /** The names of the tools that have run without knowing their calls. @type {Set<string>} */
  unsureTools = new Set();
  /** By what a request names them. If two share that, neither gets a result. @type {Map<string | undefined, Call | undefined>} */
  #calls = new Map();

  /** @param {Set<string>} [unanswered] the run can be from an older copy of this package */
  constructor(unanswered = new Set()) {
    /** The ids of the calls without a result. The log would take another call with such an id for the same one. */
    this.unanswered = unanswered;
  }

  /** @param {Call} call */
  add(call) {
    const key = call.sentId || canonical([call.name, call.args]);
    const isShared = this.#calls.has(key) && canonical(this.#calls.get(key)) !== canonical(call);
    this.#calls.set(key, isShared ? undefined : call);
    if (!call.isSilent) this.unanswered.add(call.id);
  }

  /** @param {Map<string | undefined, { result: unknown, failed?: boolean }>} results of a request */
  take(results) {
    return [...results].flatMap(([key, { result, failed }]) => {
      const call = this.#calls.get(key);
      if (call && !call.sentId) this.#calls.delete(key); // an equal call can follow
      if (!call || call.isSilent || !this.unsureTools.has(call.name)) return [];
      if (call.sentId) this.#calls.set(key, undefined);
      return resultEvent(call.id, result, failed ? { failed } : undefined);
    });
  }
}

/** pairingOf takes the steps of a run. */
export const pairingOf = perObject((/** @type {import("../types.js").Steps} */ steps) => new Pairing(steps.unansweredCalls));
