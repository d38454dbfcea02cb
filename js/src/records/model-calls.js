// The step of a model call is named after its request. After a deploy changes a prompt, the request is another step,
// and the recorded step is never called. This file decides when a host may drop such a step without diverging.

/**
 * Reports whether a step is a request of the durable fetch.
 * @param {string} name
 */
export const isModelCall = (name) => /(^|\/)model(:[0-9a-f]{8}){3,4}#\d+$/.test(name);

/**
 * Decides which recorded model calls a scope can drop. Inside a step, a call can be dropped if only other model calls
 * began after it, because then nothing has acted on its reply. Such calls keep their order until this host sends a new
 * request.
 */
export class RecordedModelCalls {
  #prefix;
  #recorded;
  /**
   * The calls that this host has not made, and may drop.
   * @type {Set<string>}
   */
  #droppable = new Set();
  /**
   * The calls that no host needs to make.
   * @type {Set<string>}
   */
  #dropped;
  /** Whether the log lacks a change of `dropped`. */
  #isUnstored = false;
  #hasCalledModel = false;
  /** Whether this host has sent a request that the last host has not. */
  hasNewRequest = false;

  /**
   * @param {string} prefix of the scope
   * @param {import("./replay-order.js").Stored[]} records
   * @param {Map<string, unknown>} recorded the steps of these records, in the order of their first ones
   */
  constructor(prefix, records, recorded) {
    this.#prefix = prefix;
    this.#recorded = recorded;
    const dropped = records.findLast(({ record }) => record.dropped)?.record.dropped ?? [];
    this.#dropped = new Set(dropped.map((name) => prefix + name));
    if (prefix) this.#droppable = droppableAmong(recorded.keys());
  }

  /**
   * Records the call of any step. It returns the field `dropped` for the step's first `begin`.
   * @param {string} name
   */
  call(name) {
    const isRecorded = this.#recorded.has(name);
    if (isModelCall(name)) this.#recordModelCall(name, isRecorded);
    if (isRecorded || !this.#isUnstored) return undefined;
    this.#isUnstored = false;
    return [...this.#dropped].map((dropped) => dropped.slice(this.#prefix.length));
  }

  /** @param {string} name */
  isDropped(name) {
    return this.#dropped.has(name);
  }

  /**
   * Reports whether the `begin` of a step is what keeps a later host from dropping a reply.
   * @param {string} name
   */
  actsOnReply(name) {
    return this.#hasCalledModel && this.#prefix !== "" && !isModelCall(name);
  }

  /**
   * @param {string} name
   * @param {boolean} isRecorded
   */
  #recordModelCall(name, isRecorded) {
    const isBack = this.#dropped.delete(name); // as after a rollback
    this.#hasCalledModel = true;
    this.#droppable.delete(name);
    if (isRecorded && !isBack) return;
    this.hasNewRequest = true;
    this.#isUnstored ||= isBack || this.#droppable.size > 0;
    for (const step of this.#droppable) this.#dropped.add(step);
    this.#droppable.clear();
  }
}

/**
 * Returns the model calls after which no other step began.
 * @param {Iterable<string>} steps of one scope, in the order in which they began
 */
export function droppableAmong(steps) {
  const all = [...steps];
  return new Set(all.slice(all.findLastIndex((name) => !isModelCall(name)) + 1));
}
