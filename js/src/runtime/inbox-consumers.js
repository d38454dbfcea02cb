// An inbox that has lost a race must not take messages, because nobody would read them. This file decides whether any
// code still waits for one inbox. It looks at the *consumers* of the inbox's promise, which are each `then` and
// `await`:
//
//   inbox.then(callback), Promise.all([inbox, sleep])   always get the value
//   Promise.race([inbox, sleep])                        waits until the race is settled
//   await inbox                                         can be in an async function that has lost a race
//
// The last case cannot be seen. So once a *competing* step has ended, such as the sleep, `LostRaceGuess` guesses from
// the steps that the agent calls next.
import { LostRaceGuess, competesWithInbox } from "./lost-race-guess.js";
import { isSettled, tryToWin, watchConsumers } from "./promise-consumers.js";
/** @import { Consumer, WatchedPromise } from "./promise-consumers.js" */
/** @import { StepCall } from "../types.js" */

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
   * @param {{ round: number }} races its `round` counts the steps of the scope that have ended. Only steps that are
   *   called in the same round can be in one race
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
   * @param {StepCall} stepCall
   */
  called(stepCall) {
    this.#guess?.stepCalled(stepCall);
  }

  /**
   * Records the end of another step. If that step may have won a race against the inbox, the guessing begins.
   * @param {StepCall} stepCall
   * @param {number} [roundOfCall] the round of the step's call. undefined for an aborted step, which has won no race
   */
  ended(stepCall, roundOfCall) {
    const mayHaveWon = roundOfCall === this.#round && competesWithInbox(stepCall);
    if (mayHaveWon) this.#guess ??= new LostRaceGuess(stepCall, () => this.#reportChange());
    this.#guess?.stepEnded(stepCall);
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
    const { chained, settlers = [], combinator } = consumer;
    if (chained?.consumers.length) return this.#reachesAgent(chained);
    if (isSettled(consumer)) return false; // its race is over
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
