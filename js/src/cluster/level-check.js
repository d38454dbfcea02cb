// A level is a version of the rules that all nodes of a cluster use. A node ignores the fields of a request that it does
// not know. So a client sends no request until it has seen that the cluster has the level of this package.
import { RunlogError, fallback } from "../errors.js";
import { abortWith, sharedSignal } from "../platform/abort-signals.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { pause, unlessAborted } from "../platform/timers.js";
/** @import { Nodes } from "./nodes.js" */

/** The level of the nodes that this package was released with. */
export const packageLevel = 20;
/** A new cluster, or one whose last node was just upgraded, needs a moment to raise its level. */
const graceMs = 3000;
const pollMs = 200;

/** Holds the requests of a client back until the cluster has the level of this package. */
export class LevelCheck {
  #nodes;
  /** @type {LevelPoll | undefined} */
  #poll;
  /** A level never goes down, so this stays true. */
  hasPassed = false;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Resolves when the cluster has the level. It rejects with `upgrade_pending` if the level stays too low.
   * @param {number} deadline after this time, the caller gives up at the next failed attempt
   * @param {AbortSignal} [signal]
   */
  async wait(deadline, signal) {
    if (this.hasPassed) return;
    signal?.throwIfAborted();
    // In a Cloudflare Worker, a poll would end silently with the incoming request that has begun it.
    if (!this.#poll || this.#poll.isOver || isBoundToRequests()) this.#poll = new LevelPoll(this.#nodes);
    await this.#poll.join(deadline, signal);
    this.hasPassed = true;
  }
}

/** Reads the level for all callers that wait at the same time. It stops when the last of them has given up. */
class LevelPoll {
  /** @type {Set<{ deadline: number, leave: AbortController }>} */
  #callers = new Set();
  #stop = new AbortController();
  #reached;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#reached = this.#readUntilReached(nodes);
  }

  get isOver() {
    return this.#stop.signal.aborted;
  }

  /**
   * @param {number} deadline
   * @param {AbortSignal | undefined} signal
   */
  async join(deadline, signal) {
    const caller = { deadline, leave: new AbortController() };
    const stopListening = abortWith(sharedSignal(signal), caller.leave);
    this.#callers.add(caller);
    try {
      await unlessAborted(this.#reached, caller.leave.signal);
    } finally {
      stopListening();
      this.#callers.delete(caller);
      if (this.#callers.size === 0) this.#stop.abort();
    }
  }

  /** @param {Nodes} nodes */
  async #readUntilReached(nodes) {
    const { signal } = this.#stop;
    const onRetry = (/** @type {RunlogError} */ failure) => this.#failLateCallers(failure);
    let graceEnd;
    for (;;) {
      // The oldest nodes lack the field, or the whole route.
      const { level = 0 } = await nodes
        .json("/v1/access", { readsLevel: true, signal, patienceMs: Infinity, onRetry })
        .catch(fallback({}, "not_found"));
      if (level >= packageLevel) return;
      graceEnd ??= Date.now() + graceMs;
      if (Date.now() >= graceEnd) throw levelError(level);
      this.#failLateCallers(levelError(level));
      // Ask the next node, because this one may not know the new level yet.
      nodes.next();
      await pause(pollMs, signal);
    }
  }

  /** @param {RunlogError} failure */
  #failLateCallers(failure) {
    for (const { deadline, leave } of this.#callers) if (Date.now() >= deadline) leave.abort(failure);
  }
}

/** @param {number} level of the cluster, or 0 if it reports none */
const levelError = (level) =>
  new RunlogError(
    "upgrade_pending",
    `this package needs a cluster with level ${packageLevel}, but the cluster has level ${level}. Upgrade all nodes first, and run them without --hold-level`,
  );
