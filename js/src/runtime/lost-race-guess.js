// An inbox step takes queued user messages, but must not do so after it has lost a `Promise.race`, because nobody would
// read them. If an async function awaits the inbox, the host cannot see that race. It only sees that a competing step,
// such as a sleep, has ended first. This file guesses from the agent's next steps whether it still waits for the inbox.
//
// This heuristic stays for the programs that rely on it: do not extend it.
import { wasRaced } from "./promise-consumers.js";
/** @import { StepCall, Timer } from "../types.js" */

/**
 * If an agent has no open step for this time, it is taken to wait for its inbox. The host does not give up an idle run
 * any sooner.
 */
const idleMs = 250;

/**
 * Reports whether a step was in a race, or is a wait that agents often race against an inbox: a child or a time.
 * @param {StepCall} stepCall
 */
export function competesWithInbox(stepCall) {
  if (wasRaced(stepCall)) return true;
  const { call: childCall, until } = stepCall.awaited ?? {};
  return childCall ? !childCall.defer : until !== undefined;
}

/**
 * Follows an agent from the moment at which its inbox has probably lost a race. The inbox counts as given up, unless:
 * - the agent becomes idle, so that only the inbox can wake it, or
 * - the agent loops beside the inbox, as with `sleep("poll-1")` and `sleep("poll-2")`, and calls no other inbox.
 */
export class LostRaceGuess {
  /** The names, without digits, of the winner and of the competing steps since then. */
  #competitorNames;
  /**
   * The steps that were called since the race, and have not ended.
   * @type {Set<StepCall>}
   */
  #openSteps = new Set();
  #isLooping = false;
  #hasOtherInbox = false;
  #isIdle = false;
  /** @type {Timer | undefined} */
  #idleTimer;
  #onChange;

  /**
   * @param {StepCall} winner the competing step that has ended first
   * @param {() => void} onChange is called when `agentStillWaits` may have become true
   */
  constructor(winner, onChange) {
    this.#competitorNames = new Set([nameWithoutDigits(winner)]);
    this.#onChange = onChange;
  }

  get agentStillWaits() {
    return this.#isIdle || (this.#isLooping && !this.#hasOtherInbox);
  }

  /** @param {StepCall} stepCall */
  stepCalled(stepCall) {
    this.stopTimer();
    this.#isIdle = false;
    this.#openSteps.add(stepCall);
    if (stepCall.awaited?.inbox) this.#hasOtherInbox = true;
    if (!this.#isLooping) this.#detectLoop(stepCall);
  }

  /** @param {StepCall} stepCall */
  stepEnded(stepCall) {
    this.#openSteps.delete(stepCall);
    if (this.#openSteps.size > 0 || this.#isIdle) return;
    this.stopTimer();
    this.#idleTimer = setTimeout(() => {
      this.#isIdle = true;
      this.#onChange();
    }, idleMs);
  }

  stopTimer() {
    clearTimeout(this.#idleTimer);
  }

  /**
   * The agent is in a loop if the name of a competing step comes again.
   * @param {StepCall} stepCall
   */
  #detectLoop(stepCall) {
    const name = nameWithoutDigits(stepCall);
    if (this.#competitorNames.has(name)) {
      this.#isLooping = true;
      this.#onChange();
    } else if (competesWithInbox(stepCall)) {
      this.#competitorNames.add(name);
    }
  }
}

/**
 * Returns what the names of a step in a loop have in common.
 * @param {StepCall} stepCall
 */
const nameWithoutDigits = ({ name }) => name.replace(/\d+/g, "");
