// `run.inbox` is a step that takes the user messages that are queued behind a run. An agent can race it against a
// sleep:
//
//   await Promise.race([run.inbox("reply", { waitMs: Infinity }), run.sleep("timeout", 60_000)]);
//
// If the inbox loses, it must not take messages, because nobody would read them. An agent can say so by aborting the
// signal of the inbox. For an inbox without a signal, this file finds out whether the agent still waits for it.
//
// promise-consumers.js records the *consumers* of the inbox's promise: each `then` and each `await`. If the consumer is
// a race, it is certain whether the inbox has lost. If it is an `await` inside an async function, lost-race-guess.js
// guesses from the steps that the agent calls.
//
// A `task` is one call of a step. For an inbox without a signal, `task.audience` is set to its `InboxConsumers`.
// A step that only waits, for a time, a child or messages, describes that wait in `task.awaited`. A step *competes*
// with an inbox if it was in a race, or if it waits for a child or a time, which agents often race against an inbox.
import { LostRaceGuess, competesWithInbox } from "./lost-race-guess.js";
import { isSettled, patchThen, tryToWin, watchConsumers } from "./promise-consumers.js";
/** @import { Consumer, WatchedPromise } from "./promise-consumers.js" */
/** @import { Task } from "../types.js" */

/** Tells the open inboxes of one scope (the agent, or the function of a step) when its other steps begin and end. */
export class Races {
  /**
   * A *round* is the time between the ends of two steps, and this is the number of the current one. An agent calls all
   * entries of a race together, so only steps from the same round can be in one race.
   */
  round = 0;
  /** @type {Set<InboxConsumers>} */
  #openInboxes = new Set();

  get hasInbox() {
    return this.#openInboxes.size > 0;
  }

  /**
   * Tracks a step from its call on. Call the returned function when the step ends, before the agent learns of that.
   * @param {Task} task
   * @param {Promise<unknown>} promise what the agent gets
   */
  watch(task, promise) {
    const roundOfCall = this.round;
    for (const inbox of this.#openInboxes) inbox.called(task);
    const isInboxWithoutSignal = task.awaited?.inbox && !task.awaited.signal;
    if (!isInboxWithoutSignal) {
      // The patched `then` notices when this step enters or wins a race, in which an inbox can lose.
      patchThen(promise, task);
      return () => this.#stepEnded(task, roundOfCall);
    }
    const consumers = new InboxConsumers(this, promise);
    task.audience = consumers;
    this.#openInboxes.add(consumers);
    return () => {
      consumers.close();
      this.#openInboxes.delete(consumers);
      this.#stepEnded(task, roundOfCall);
    };
  }

  /**
   * @param {Task} task
   * @param {number} roundOfCall
   */
  #stepEnded(task, roundOfCall) {
    // An aborted inbox has won no race, and the agent has gone on before its end.
    const isAborted = task.awaited?.signal?.aborted;
    if (!isAborted) this.round++;
    for (const inbox of this.#openInboxes) inbox.ended(task, isAborted ? undefined : roundOfCall);
  }
}

/** Decides whether any code still waits for one inbox. */
export class InboxConsumers {
  #races;
  #inboxPromise;
  /** The round in which the newest consumer has begun to wait. */
  #round;
  /**
   * Set when a competing step from `#round` has ended before the inbox.
   * @type {LostRaceGuess | undefined}
   */
  #guess;
  /** Whether a race has made the inbox its winner, before the messages are stored. */
  hasWon = false;
  /** Whether `wants` may give another result than the last time. */
  hasChanged = false;
  /** Is called when `hasChanged` is set. The inbox step replaces it, to wake up and check `wants` again. */
  onChange = () => {};

  /**
   * @param {Races} races
   * @param {Promise<unknown>} promise
   */
  constructor(races, promise) {
    this.#races = races;
    this.#round = races.round;
    this.#inboxPromise = watchConsumers(promise, () => this.joined());
  }

  /**
   * Reports whether the agent still waits for the messages. If so, the inbox must be the next step that ends, because
   * this call can make it the winner of an open race. It also resets `hasChanged`.
   */
  wants() {
    this.hasChanged = false;
    return this.hasWon || this.#reachesAgent(this.#inboxPromise);
  }

  /** Records that the inbox has a new consumer. Any earlier guess is then outdated. */
  joined() {
    this.#guess?.stopTimer();
    this.#guess = undefined;
    this.#round = this.#races.round;
    this.#reportChange();
  }

  /**
   * Records the call of another step.
   * @param {Task} task
   */
  called(task) {
    this.#guess?.stepCalled(task);
  }

  /**
   * Records the end of another step. If that step may have won a race against the inbox, the guessing begins.
   * @param {Task} task
   * @param {number} [roundOfCall] the round of the step's call. undefined for an aborted step, which has won no race
   */
  ended(task, roundOfCall) {
    const mayHaveWon = roundOfCall === this.#round && competesWithInbox(task);
    if (mayHaveWon) this.#guess ??= new LostRaceGuess(task, () => this.#reportChange());
    this.#guess?.stepEnded(task);
  }

  close() {
    this.#guess?.stopTimer();
  }

  #reportChange() {
    this.hasChanged = true;
    this.onChange();
  }

  /**
   * Reports whether the value of a promise would reach the agent. If nobody waits for it yet, somebody will later.
   * @param {WatchedPromise} watched
   * @returns {boolean}
   */
  #reachesAgent(watched) {
    const consumers = watched.consumers.filter(usesValue);
    return consumers.length === 0 || consumers.some((consumer) => this.#stillWaits(consumer, watched));
  }

  /**
   * Reports whether one consumer still waits. If it is an open race on the inbox itself, this makes the inbox its
   * winner.
   * @param {Consumer} consumer
   * @param {WatchedPromise} watched
   */
  #stillWaits(consumer, watched) {
    // `chained` is the promise that the consumer's `then` has returned. If a method such as `Promise.race` has called
    // `then`, `combinator` is its name, and `settlers` are the `resolve` and `reject` of its promise.
    const { chained, settlers = [], combinator } = consumer;
    if (chained?.consumers.length) return this.#reachesAgent(chained);
    if (isSettled(consumer)) return false;
    if (alwaysGetsValue(consumer)) return true;
    const isRaceOnInbox = combinator && watched === this.#inboxPromise;
    if (isRaceOnInbox) {
      const [resolveRace] = settlers;
      this.hasWon = tryToWin(resolveRace, watched.promise);
      return this.hasWon;
    }
    // An `await` hides who waits. Without a guess, no competing step has ended.
    return this.#guess?.agentStillWaits ?? true;
  }
}

/**
 * A `catch` only passes the value on. So it counts only if somebody waits for the promise that it has returned.
 * @param {Consumer} consumer
 */
const usesValue = ({ onlyCatches, chained }) => !onlyCatches || chained?.consumers.length;

/** @param {Consumer} consumer */
const alwaysGetsValue = ({ isUserCallback, combinator }) =>
  isUserCallback || combinator === "all" || combinator === "allSettled";
