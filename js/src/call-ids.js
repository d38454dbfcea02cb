import { asSent } from "./history.js";

/**
 * numberedCalls returns two functions that give the calls and the results of one prompt their ids, in the order of the prompt.
 * Some providers use an id again. The transcript then adds something to it, but the framework of the same run does not. So the ids
 * must depend on nothing but the prompt so far, or a later prompt would not begin with the earlier one.
 */
export function numberedCalls() {
  /** @type {Map<string, number>} */
  const uses = new Map();
  /** @type {Map<string, string>} */
  const newest = new Map();
  /** One answer can have an id twice. @type {Set<string>} */
  const unanswered = new Set();
  return {
    /** @param {string} id */
    ofCall(id) {
      if (unanswered.has(id)) return newest.get(id);
      unanswered.add(id);
      const sent = asSent(id), use = (uses.get(sent) ?? 0) + 1, numbered = use > 1 ? `${sent}--${use}` : sent;
      uses.set(sent, use);
      newest.set(id, numbered);
      return numbered;
    },
    /** @param {string} id */
    ofResult(id) {
      unanswered.delete(id);
      return newest.get(id) ?? id;
    },
  };
}
