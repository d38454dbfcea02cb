// The durable fetch makes each request to a model a step, whose name has hashes of the request. A deploy can change a
// request so that it fits no recorded one, for example in its last user message. A new host then calls a step with
// another name, and never calls the recorded one. Normally, the run would then diverge. But if nothing has used the
// old reply, the host can *drop* the recorded call, and continue.
//
// This file decides that for the function of one step. The agent's own scope drops nothing. The names of the dropped
// calls are stored in the field `dropped` of the next start record, so that later hosts drop them, too.

/**
 * Reports whether a step is a request of the durable fetch, such as `chat#1/model:0a1b2c3d:4e5f6a7b:8c9d0e1f#1`.
 * @param {string} name
 */
export const isModelCall = (name) => /(^|\/)model(:[0-9a-f]{8}){3,4}#\d+$/.test(name);

/**
 * Decides which recorded model calls a scope can drop. Inside a step, a call can be dropped if only other model calls
 * began after it, because then nothing has acted on its reply. The calls are dropped when this host sends a new
 * request. The agent's own scope drops none.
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
  /** Whether `#dropped` has changed since it was last stored. */
  #isUnstored = false;
  #hasCalledModel = false;
  /** Whether this host has sent a request that the last host has not. */
  hasNewRequest = false;

  /**
   * @param {string} prefix what the step names in the scope begin with. It is empty for the agent's scope
   * @param {import("./recorded-order.js").Stored[]} records
   * @param {Map<string, unknown>} recorded the steps of these records by name, in the order in which they began
   */
  constructor(prefix, records, recorded) {
    this.#prefix = prefix;
    this.#recorded = recorded;
    // Each `dropped` lists all dropped calls of the scope, without the prefix. So only the last list counts.
    const dropped = records.findLast(({ record }) => record.dropped)?.record.dropped ?? [];
    this.#dropped = new Set(dropped.map((name) => prefix + name));
    if (prefix) this.#droppable = droppableAmong(recorded.keys());
  }

  /**
   * Records that this host calls a step. It returns the field `dropped` for its start record, if that must be stored.
   * @param {string} name
   */
  call(name) {
    const isRecorded = this.#recorded.has(name);
    if (isModelCall(name)) this.#recordModelCall(name, isRecorded);
    // A recorded step has its start record already, so the list waits for the next new step.
    if (isRecorded || !this.#isUnstored) return undefined;
    this.#isUnstored = false;
    return [...this.#dropped].map((dropped) => dropped.slice(this.#prefix.length));
  }

  /** @param {string} name */
  isDropped(name) {
    return this.#dropped.has(name);
  }

  /**
   * Reports whether a step may act on a model's reply. Its start record must then be stored before its function runs,
   * so that no later host drops the reply.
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
    const wasDropped = this.#dropped.delete(name); // the old prompt is back, as after a rollback
    this.#hasCalledModel = true;
    this.#droppable.delete(name);
    if (isRecorded && !wasDropped) return; // an ordinary replay

    // The request is new, so it replaces all droppable calls that this host has not made.
    this.hasNewRequest = true;
    this.#isUnstored ||= wasDropped || this.#droppable.size > 0;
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
