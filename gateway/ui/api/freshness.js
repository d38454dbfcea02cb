// Knows how current the data of the page is. A page is "live" only while all its loads succeed in time, and while its
// node proves that it is up to date.
import { Follower } from "./follower.js";
import { checkNode, isTemporary } from "./request.js";

const checkNodeEveryMs = 2000;

/**
 * @typedef {object} Age
 * @property {"live" | "late" | "stale" | "snapshot"} state "late": a load takes long. "stale": a load has failed, and is
 *   repeated. "snapshot": the page does not follow changes
 * @property {number} [asOf] the page has all changes up to this time. It is absent until there is data
 * @property {unknown} [error] why the page is stale
 */

export class Freshness {
  /** @type {number | undefined} when a page that follows no changes has loaded its data */
  snapshotAt;
  /** @type {Set<Follower>} */
  #followers = new Set();
  /** @type {Map<Follower, number>} those that end with their first success, and when each has begun */
  #attempts = new Map();
  #node;
  #changed;

  /** @param {() => void} changed is called after each load of the page's data, and when the node's state changes */
  constructor(changed) {
    this.#changed = changed;
    /** @type {unknown} */
    let lastError = null;
    this.#node = new Follower(checkNode, { everyMs: checkNodeEveryMs }, () => {
      if (this.#node.error !== lastError) changed();
      lastError = this.#node.error;
    });
  }

  /** @type {import("../types.d.ts").Frame["follow"]} */
  follow(load, options) {
    const follower = new Follower(load, options, this.#changed);
    this.#followers.add(follower);
    return follower;
  }

  /**
   * Repeats a load until it succeeds. After an error that lasts, it never returns, and `failure` has that error.
   * @template V
   * @param {() => Promise<V>} load
   * @param {AbortSignal} [signal] ends the attempts with an exception
   * @returns {Promise<V>}
   */
  untilLoaded(load, signal) {
    return new Promise((resolve, reject) => {
      const end = () => {
        attempts.stop();
        this.#attempts.delete(attempts);
        signal?.removeEventListener("abort", abort);
      };
      const abort = () => {
        end();
        reject(signal?.reason);
      };
      const attempt = async () => {
        const value = await load();
        end();
        resolve(value);
      };
      const attempts = new Follower(attempt, { everyMs: 0 }, this.#changed);
      this.#attempts.set(attempts, Date.now());
      signal?.addEventListener("abort", abort);
    });
  }

  /** Ends all loads of the page's data. */
  stop() {
    for (const follower of [...this.#followers, ...this.#attempts.keys()]) follower.stop();
    this.#followers.clear();
    this.#attempts.clear();
    this.snapshotAt = Date.now();
  }

  get #errors() {
    return [this.#node, ...this.#attempts.keys(), ...this.#followers].flatMap(({ error }) => error ?? []);
  }

  /** The error that the page must show instead of its data, such as that of a deleted run. */
  get failure() {
    return this.#errors.find((error) => !isTemporary(error));
  }

  /** @returns {Age} */
  get age() {
    const followers = [...this.#followers].filter(({ isStopped }) => !isStopped);
    const asOf = followers.length > 0 ? this.#oldestLoad(followers) : this.#loadedSnapshotAt;
    const error = this.#errors.find(isTemporary);
    if (error) return { state: "stale", asOf, error };
    if (followers.length === 0) return { state: "snapshot", asOf };
    const hasLateAttempt = [...this.#attempts.keys()].some(({ isLate }) => isLate);
    const isLive = !hasLateAttempt && [this.#node, ...followers].every(({ isCurrent }) => isCurrent);
    return { state: isLive ? "live" : "late", asOf };
  }

  /** A snapshot has no age while a part of it is missing. */
  get #loadedSnapshotAt() {
    return this.#attempts.size === 0 ? this.snapshotAt : undefined;
  }

  /**
   * A node that is cut off from its cluster still responds, but has no newer data than at its last check.
   * @param {Follower[]} followers
   */
  #oldestLoad(followers) {
    const times = [...[this.#node, ...followers].map(({ loadedAt }) => loadedAt), ...this.#attempts.values()];
    return times.includes(undefined) ? undefined : Math.min(.../** @type {number[]} */ (times));
  }
}
