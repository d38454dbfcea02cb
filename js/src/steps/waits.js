import { pause, turn } from "../pause.js";
import { Abandoned } from "./errors.js";

/**
 * @typedef {Object} Wait ends with the first of these things
 * @property {number} [until] a time, in milliseconds since 1970
 * @property {boolean} [message] the inbox is not empty
 * @property {string} [call] the child with this key has ended
 * @typedef {{ at: number, message?: boolean, child?: import("./calls.js").Child }} End when and why a wait has ended
 * @typedef {import("./performer.js").Task} Task
 * @typedef {{ task: Task, wait: Wait, resolve: (end: End) => void, reject: (why: unknown) => void }} Open
 */

/** How long one request waits for a message or a child. Proxies often end a request after 30 s. */
const waitMs = 20_000;
/** Changes within this time share one request. A run that is released at once needs none. */
const gatherMs = 10;
/** A timer does not notice that the clock was set, or that the machine was suspended. So the clock is read again after this time. */
const longestTimerMs = 10_000;

/** Waits ends the waits of a run that this host has. It needs one timer and one request for all of them. */
export class Waits {
  #hold;
  #path;
  #activity;
  #place;
  /** @type {Set<Open>} */
  #open = new Set();
  /** The waits that are over, until their steps go on. @type {Array<Open & { end: End }>} */
  #over = [];
  /** @type {Set<Promise<unknown>>} */
  #looks = new Set();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #timerAt = Infinity;
  /** Aborts when the request no longer names the right things. @type {AbortController | undefined} */
  #watching;

  /**
   * @param {import("../hold.js").Hold} hold
   * @param {AbortController} path
   * @param {import("./activity.js").Activity} activity
   * @param {import("./place.js").Place} place
   */
  constructor(hold, path, activity, place) {
    this.#hold = hold;
    this.#path = path;
    this.#activity = activity;
    this.#place = place;
    path.signal.addEventListener("abort", () => this.#reject(() => true, path.signal.reason), { once: true });
  }

  /**
   * wait resolves when a wait is over. Waits that are over together resolve in the order of their times.
   * @param {Task} task
   * @param {Wait} wait
   * @param {End} [end] if the caller knows that it is over
   * @returns {Promise<End>}
   */
  wait(task, wait, end) {
    return new Promise((resolve, reject) => {
      this.#path.signal.throwIfAborted();
      if (task.scope.abandons(task)) throw new Abandoned();
      const open = { task, wait, resolve, reject };
      const { until = Infinity } = wait;
      if (end || until <= Date.now()) return this.#end(open, end ?? { at: until });
      this.#open.add(open);
      this.#activity.rest(task, wait);
      if (until < this.#timerAt) this.#setTimer(until);
      if (isWatched(open)) this.#watchAgain();
    });
  }

  /**
   * look asks the cluster whether a wait is over. Other waits do not end meanwhile, because this one may have ended before them.
   * @template T
   * @param {Promise<T>} answer
   */
  look(answer) {
    this.#looks.add(answer);
    return answer.finally(() => this.#looks.delete(answer));
  }

  /** abandon ends the waits of the scopes that have ended. */
  abandon() {
    if (this.#open.size > 0) this.#reject(({ task }) => task.scope.abandons(task), new Abandoned());
  }

  /**
   * @param {(open: Open) => boolean} which
   * @param {unknown} why
   */
  #reject(which, why) {
    const rejected = [...this.#open].filter(which);
    for (const open of rejected) {
      this.#close(open);
      open.reject(why);
    }
    if (rejected.length > 0) this.#readClock();
  }

  /** @param {Open} open */
  #close(open) {
    if (this.#open.delete(open) && isWatched(open)) this.#watchAgain();
    this.#activity.resume(open.task);
  }

  /**
   * @param {Open} open
   * @param {End} end
   */
  #end(open, end) {
    this.#close(open);
    if (this.#over.push({ ...open, end }) === 1) void this.#handOver();
  }

  async #handOver() {
    await turn();
    await Promise.allSettled(this.#looks);
    await turn();
    await this.#place.take();
    const { signal } = this.#path;
    for (const { task, end, resolve, reject } of this.#over.splice(0).sort((a, b) => a.end.at - b.end.at)) {
      if (signal.aborted || task.scope.abandons(task)) reject(signal.reason ?? new Abandoned());
      else resolve(end);
    }
  }

  /** readClock ends the waits whose time has come, and sets the timer for the next one. */
  #readClock() {
    let next = Infinity;
    for (const open of this.#open) {
      const { until = Infinity } = open.wait;
      if (until <= Date.now()) this.#end(open, { at: until });
      else next = Math.min(next, until);
    }
    this.#setTimer(next);
  }

  /** @param {number} until */
  #setTimer(until) {
    clearTimeout(this.#timer);
    this.#timerAt = until;
    if (until < Infinity) this.#timer = setTimeout(() => this.#readClock(), Math.min(until - Date.now(), longestTimerMs));
  }

  #watchAgain() {
    if (this.#watching?.signal.aborted) return; // the next request is planned
    if (this.#watching) return this.#watching.abort();
    this.#watch().catch((error) => this.#hold.stop(error));
  }

  /** watch keeps a request open while a step waits for a message or a child. */
  async #watch() {
    for (;;) {
      (this.#watching = new AbortController()).abort();
      await pause(gatherMs);
      const watched = [...this.#open].filter(isWatched);
      if (watched.length === 0) return void (this.#watching = undefined);
      const { signal } = (this.#watching = new AbortController());
      const json = { message: watched.some(({ wait }) => wait.message), calls: watched.flatMap(({ wait }) => wait.call ?? []), waitMs };
      try {
        this.#take(await this.#hold.request("/wait", { json, signal, attemptMs: waitMs + 60_000 }));
      } catch (error) {
        if (!signal.aborted) throw error;
      }
    }
  }

  /** @param {{ message?: boolean, calls?: import("./calls.js").Child[] }} answer */
  #take({ message, calls }) {
    const children = new Map(calls?.map((child) => [child.key, child]));
    for (const open of this.#open) {
      const child = children.get(open.wait.call ?? "");
      if (child) this.#end(open, { at: child.endedAt ?? 0, child });
      else if (message && open.wait.message) this.#end(open, { at: 0, message });
    }
    this.#readClock();
  }
}

/** @param {Open} open */
const isWatched = ({ wait }) => wait.message === true || wait.call !== undefined;
