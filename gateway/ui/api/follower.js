// The one way in which a page keeps its data current: it loads the data again and again. A stream can start the next
// load earlier, but nothing depends on it. So a stream that has gone silent only delays a change until the next load.
import { isTemporary, Problem } from "./request.js";
import { visible } from "./stream.js";

/** The pause after a load is five times as long as that load, within these limits. So a slow node gets fewer requests. */
const minPauseMs = 200;
const maxPauseMs = 5000;

/** After a failure, the pause doubles up to this. */
const maxRetryMs = 2000;

/** The data no longer counts as current if the load that is due has not succeeded after this long. */
const lateAfterMs = 3000;

/** Calls a function that loads data, until it is stopped or fails for good. A hidden tab loads nothing. */
export class Follower {
  /** @type {number | undefined} when the last load that succeeded has begun */
  loadedAt;
  /** @type {unknown} why the last load has failed */
  error;
  /** Whether no further load follows. */
  isStopped = false;
  #load;
  #everyMs;
  #changed;
  #dueAt = Date.now();
  #isWoken = false;
  /** @type {(() => void)[]} the callers of `reload` that wait for the next load */
  #reloads = [];
  /** Lets a running `#sleep` check its condition. */
  #nudge = () => {};

  /**
   * @param {() => Promise<unknown>} load only one call runs at a time
   * @param {{everyMs: number, isLoaded?: boolean}} options `isLoaded`: the caller has just loaded the data itself
   * @param {() => void} changed is called after each load
   */
  constructor(load, { everyMs, isLoaded = false }, changed) {
    this.#load = load;
    this.#everyMs = everyMs;
    this.#changed = changed;
    if (isLoaded) this.loadedAt = Date.now();
    this.#run(isLoaded);
  }

  /** Whether the load that is due has taken too long. */
  get isLate() {
    return Date.now() >= this.#dueAt + lateAfterMs;
  }

  /** Whether the last load has succeeded, and the next one is not late. */
  get isCurrent() {
    return this.loadedAt !== undefined && !this.error && !this.isLate;
  }

  /** Says that the data may have changed. All calls during a pause share one load. */
  wake() {
    this.#isWoken = true;
    this.#nudge();
  }

  /**
   * Loads without a pause, because the user waits for it. It returns after that load, also if it has failed.
   * @returns {Promise<void>}
   */
  reload() {
    if (this.isStopped) return Promise.resolve();
    return new Promise((done) => {
      this.#reloads.push(done);
      this.#nudge();
    });
  }

  stop() {
    this.isStopped = true;
    this.#nudge();
  }

  /** @param {boolean} isLoaded */
  async #run(isLoaded) {
    if (isLoaded) await this.#pause(0, this.#everyMs);
    for (let retryMs = minPauseMs; !this.isStopped;) {
      const start = performance.now();
      await this.#loadOnce();
      if (this.error) {
        await this.#pause(retryMs, retryMs);
        retryMs = Math.min(maxRetryMs, 2 * retryMs);
      } else {
        retryMs = minPauseMs;
        const pauseMs = Math.min(maxPauseMs, Math.max(minPauseMs, 5 * (performance.now() - start)));
        await this.#pause(pauseMs, Math.max(pauseMs, this.#everyMs));
      }
    }
    for (const done of this.#reloads.splice(0)) done();
  }

  async #loadOnce() {
    const reloads = this.#reloads.splice(0);
    const start = Date.now();
    this.#isWoken = false;
    try {
      await this.#load();
      this.loadedAt = start;
      this.error = undefined;
    } catch (e) {
      this.error = e;
      if (!canRecover(e)) this.stop();
    }
    this.#dueAt = Date.now();
    for (const done of reloads) done();
    this.#changed();
  }

  /**
   * @param {number} leastMs only `reload` ends the pause earlier
   * @param {number} mostMs
   */
  async #pause(leastMs, mostMs) {
    const isUrgent = () => this.isStopped || this.#reloads.length > 0;
    this.#dueAt = Date.now() + mostMs;
    await this.#sleep(leastMs, isUrgent);
    await this.#sleep(mostMs - leastMs, () => isUrgent() || this.#isWoken);
    await visible();
  }

  /**
   * @param {number} ms
   * @param {() => boolean} isOver ends the sleep early
   * @returns {Promise<void>}
   */
  #sleep(ms, isOver) {
    return new Promise((done) => {
      const timer = setTimeout(done, ms);
      this.#nudge = () => {
        if (!isOver()) return;
        clearTimeout(timer);
        done();
      };
      this.#nudge();
    });
  }
}

/**
 * What is missing can appear later. And a load of several requests can meet a run that was deleted between them.
 * @param {unknown} error
 */
const canRecover = (error) => isTemporary(error) || (error instanceof Problem && [404, 410].includes(error.status));
