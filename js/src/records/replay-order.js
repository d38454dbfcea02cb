// After a takeover, a new host calls the agent again, and finished steps return their stored results. If all of them
// returned at once, parallel branches would interleave differently, and a race could get another winner. So the host
// repeats the recorded order of calls and results, for example: call A, call B, result B, call C, result A, result C.
//
// This file keeps that order for one scope, which is the agent or the function of one step. It walks through the
// entries. At a call, it waits until the code has made that call, and fails the run if that takes too long. At a
// result, it *hands over* the result: it resolves the step's promise, in a separate turn of the event loop.
//
// The step machinery calls `call` when the code calls a step. For the result, it calls `stored` if an earlier host has
// stored it, or `live` if this host has just done so.
import { RunlogError } from "../errors.js";
import { afterTurn, longestTimerMs, quickTurns } from "../platform/timers.js";
import { SameNameOrder, withoutNumber } from "./same-name-warning.js";
import { OptionalResults } from "./retry-optional-results.js";
import { RecordedModelCalls, isModelCall } from "./dropped-model-calls.js";

/**
 * @typedef {Object} Stored a step record of the scope
 * @property {{ begin?: string, step?: string, seen?: number, ms?: number, dropped?: string[] }} record
 * @property {number} epoch
 * @property {number} time
 * @typedef {Object} Recorded a step that an earlier host has called
 * @property {string} name
 * @property {number} ms how long that host had been in the scope when it called the step
 * @property {boolean} hasResult
 * @property {boolean} called this host has called it
 * @property {boolean} passed the replay has passed its result
 * @property {boolean} optional this host need not call it, because it may come from a callback of a streaming step
 * @property {number} at the index of its call among the entries
 * @typedef {{ isCall: boolean, step: Recorded, seen: number }} Entry a call or a result. `seen` is the number of
 *   results that the code had got before it
 */

/** How much longer than an earlier host this one may need for a call. */
const graceMs = 10_000;
/** The grace period in a test, which should fail quickly. */
const testGraceMs = 2000;
/** Only a replay with more entries uses `quickTurns`. A shorter one would leave most of those turns unused. */
const manyEntries = 32;

/**
 * Hands the results of one scope to its code, in the recorded order. New steps wait until the stored results are used.
 */
export class ReplayOrder {
  /** The recorded calls and results, in order. */
  #entries;
  /** The index of the first entry that the replay has not passed. */
  #at = 0;
  /** The recorded steps, by name. */
  #recorded;
  #halt;
  #scope;
  #mayOmit;
  #test;
  #entered;
  #onReplayed;
  /** The number of results that were handed over. */
  #seen = 0;
  /** The number of calls that wait for their result. */
  #open = 0;
  /**
   * The callbacks that wait for the stored result of a step. Those under a symbol wait for the end of the replay.
   * @type {Map<Recorded | symbol, () => void>}
   */
  #waiting = new Map();
  /**
   * Resolves when the newest result was handed over.
   * @type {Promise<void> | undefined}
   */
  #lastHandOver;
  /** Whether there are recorded entries, and the replay has not ended. */
  #replaying;
  /**
   * Ends the replay. It is set when the first step waits.
   * @type {(() => void) | undefined}
   */
  #end;
  /** Whether the next result waits for its turn. */
  #pausing = false;
  /**
   * The time limit for the next call.
   * @type {ReturnType<typeof setTimeout> | undefined}
   */
  #callTimer;
  /** @type {(() => void) | undefined} */
  #quickTurn;
  /** @type {OptionalResults | undefined} */
  #optional;

  /**
   * @param {Stored[]} records
   * @param {Object} facts
   * @param {import("../steps/scope.js").Scope} facts.scope
   * @param {AbortController} facts.halt aborts when the host stops, or cannot follow the earlier hosts
   * @param {number} facts.entered when this host entered the scope, as `performance.now` gives it
   * @param {(name: string) => boolean} facts.mayOmit whether this host need not call a recorded step
   * @param {import("../lease/held-run.js").Test} [facts.test]
   * @param {() => void} [facts.onReplayed] is called when this host has caught up with the earlier ones
   * @param {(step: string) => void} [facts.onReordered] is called if steps with one name may get each other's results
   */
  constructor(records, { scope, halt, entered, mayOmit, test, onReplayed, onReordered }) {
    this.#scope = scope;
    [this.#entries, this.#recorded] = entriesOf(records, scope.prefix);
    /** Decides which recorded model calls this host may leave out, because their prompts have changed. */
    this.replies = new RecordedModelCalls(scope.prefix, records, this.#recorded);
    /** Detects steps with one name that this host calls in another order. */
    this.earlyCalls = new SameNameOrder(this.#recorded, onReordered);
    this.#replaying = this.#entries.length > 0;
    this.#halt = halt;
    this.#entered = entered;
    this.#mayOmit = mayOmit;
    this.#test = test;
    this.#onReplayed = onReplayed;
  }

  /**
   * Records that this host calls a step. For a new step, it returns the fields of the start record (`begin`): `seen`,
   * `ms` and `dropped`. It omits `seen` and `ms` if the position and the time of that record imply them.
   * @param {string} name
   * @param {boolean} [streams] whether code outside the step sees its progress, as the callbacks of a model call do
   */
  call(name, streams) {
    const isAlone = this.#open === 0 && !this.#replaying;
    this.#open++;
    const step = this.#replaying ? this.#recorded.get(name) : undefined;
    const dropped = this.replies.call(name);
    // The call is early if the earlier host had got more results when it made this call.
    const isEarly = step !== undefined && !step.optional && this.#seen < this.#entries[step.at].seen;
    this.earlyCalls.call(name, isEarly);
    if (step) {
      step.called = true;
      if (streams) this.#makeCallsOptionalDuring(step);
      this.#advance();
      return {}; // an earlier host has stored these fields
    }

    // The step is new. If no other step is open, the position of its record implies `seen`. The time of the record
    // implies `ms`, unless this host has spent a second or more in a scope that it has replayed.
    const ms = Math.round(performance.now() - this.#entered);
    return {
      seen: isAlone ? undefined : this.#seen,
      ms: this.#entries.length > 0 && ms >= 1000 ? ms : undefined,
      dropped,
    };
  }

  /** Whether this host has not yet repeated all that the earlier hosts have done. */
  get isBehind() {
    return this.#next !== undefined;
  }

  /** Whether no further stored result is handed over before this host has made a recorded call. */
  get isCallDue() {
    return this.#next?.isCall === true;
  }

  /** The first entry that this host has not repeated. */
  get #next() {
    return this.#replaying ? this.#find(({ isCall, step }) => !(isCall ? step.called : step.passed)) : undefined;
  }

  /** The first recorded step that this host must call, and has not called. */
  get missing() {
    return this.#find(({ step }) => !step.called)?.step.name;
  }

  /** Resolves when the results so far were handed over. */
  get handedOver() {
    return this.#lastHandOver;
  }

  /**
   * Reports whether the recorded order has the call of a step.
   * @param {string} name
   */
  hasCall(name) {
    return this.#recorded.has(name);
  }

  /**
   * Calls `handOver` when a stored result is due, or the scope has stopped. A result that has no position in the order
   * is handed over in a later turn of the event loop.
   * @param {string} name
   * @param {() => void} handOver
   * @param {number} [turn] for an optional result from a retried run: its position among those results
   */
  stored(name, handOver, turn) {
    const step = this.#recorded.get(name);
    const reached = () => {
      this.#open--;
      handOver();
    };
    if (step?.hasResult && !step.passed && this.#replaying) this.#wait(step, reached);
    else if (turn === undefined) afterTurn(reached);
    else (this.#optional ??= new OptionalResults()).add(turn, reached);
  }

  /** Resolves when this host has made all recorded calls, and has got all stored results. */
  async replayed() {
    if (this.#replaying) await new Promise((resolve) => this.#wait(Symbol(), () => resolve(undefined)));
    this.#scope.throwIfStopped();
  }

  /**
   * Queues a result that this host has just stored. It resolves when the results before it were handed over, and one
   * more turn of the event loop has passed. So the code gets new results as a later host will replay them.
   */
  live() {
    const before = this.#lastHandOver ?? Promise.resolve();
    this.#lastHandOver = new Promise((resolve) => {
      const handOver = () => {
        this.#seen++;
        this.#open--;
        resolve();
      };
      void before.then(() => afterTurn(handOver));
    });
    return this.#lastHandOver;
  }

  /**
   * Returns the first wanted entry that lies ahead, and is not optional.
   * @param {(entry: Entry) => boolean} isWanted
   */
  #find(isWanted) {
    for (let at = this.#at; at < this.#entries.length; at++) {
      const entry = this.#entries[at];
      if (isWanted(entry) && !this.#isOptional(entry.step)) return entry;
    }
    return undefined;
  }

  /**
   * Marks the steps that the callbacks of a streaming step may have called as optional. A stored result does not
   * stream, so those callbacks do not run on this host.
   *
   * These are the steps that were called while the streaming step was open. A slow callback can lag behind the stream,
   * so later steps with the same names count, too, until the next streaming step with the same name.
   * @param {Recorded} streaming
   */
  #makeCallsOptionalDuring(streaming) {
    const names = new Set();
    let ended = false;
    for (let at = streaming.at + 1; at < this.#entries.length; at++) {
      const { isCall, step } = this.#entries[at];
      ended ||= step === streaming;
      if (!isCall) continue;
      const name = withoutNumber(step.name);
      if (ended && name === withoutNumber(streaming.name)) return;
      if (!ended) names.add(name);
      if (names.has(name)) step.optional = true;
    }
  }

  /** @param {Recorded} step */
  #isOptional(step) {
    return step.optional || this.replies.isDropped(step.name) || this.#mayOmit(step.name);
  }

  /**
   * Registers a callback in `#waiting`, and starts the replay if this is the first one.
   * @param {Recorded | symbol} what
   * @param {() => void} reached
   */
  #wait(what, reached) {
    this.#waiting.set(what, reached);
    this.#lastHandOver ??= this.#begin();
    this.#advance();
  }

  /**
   * Starts the replay, and sets `#end`.
   * @returns {Promise<void>} resolves when the replay ends
   */
  #begin() {
    const signals = [this.#halt.signal, this.#scope.signal];
    const advance = () => queueMicrotask(() => this.#advance());
    for (const signal of signals) signal.addEventListener("abort", advance);
    return new Promise((resolve) => {
      this.#end = () => {
        for (const signal of signals) signal.removeEventListener("abort", advance);
        this.#replaying = false;
        clearTimeout(this.#callTimer);
        if (!this.#scope.isStopped) this.#onReplayed?.();
        for (const reached of this.#waiting.values()) reached();
        this.#waiting.clear();
        resolve();
      };
    });
  }

  /** Moves past the calls that this host has made. It stops at a missing call, or schedules the next result. */
  #advance() {
    if (!this.#replaying || !this.#end || this.#pausing) return;
    if (this.#scope.isStopped) return this.#end();
    for (; this.#at < this.#entries.length; this.#at++) {
      const { isCall, step } = this.#entries[this.#at];
      if (!isCall) {
        this.#pausing = true;
        const isAlone = this.#open === 1 && step.called && step.at === this.#at - 1;
        if (!isAlone || this.#entries.length <= manyEntries) return afterTurn(this.#handOver);
        // The only open step cannot race with another one, so a cheaper kind of turn is enough.
        this.#quickTurn ??= quickTurns(this.#handOver);
        return this.#quickTurn();
      }
      if (!step.called && !this.#isOptional(step)) return this.#setCallTimer(step);
      if (this.#callTimer) clearTimeout(this.#callTimer);
      this.#callTimer = undefined;
    }
    this.#end();
  }

  /** Hands over the result at `#at`, and continues the replay. */
  #handOver = () => {
    if (!this.#scope.isStopped) {
      const { step } = this.#entries[this.#at++];
      const reached = this.#waiting.get(step);
      this.#seen++;
      step.passed = true;
      this.#waiting.delete(step);
      reached?.();
    }
    this.#pausing = false;
    this.#advance();
  };

  /**
   * Fails the run unless this host calls a recorded step in time. The timer is set only while some step waits for the
   * replay. Otherwise the agent is just busy with its own code.
   * @param {Recorded} step
   */
  #setCallTimer({ name, ms }) {
    if (this.#callTimer || this.#waiting.size === 0) return;
    const giveUp = () =>
      this.#halt.abort(
        new RunlogError(
          "steps_diverged",
          `An earlier host has called the step ${name}, and this host does not. ${this.#advice}`,
        ),
      );
    const limitMs = this.#test
      ? Math.min(ms, this.#test.earlierMs) + testGraceMs
      : Math.min(ms + graceMs, longestTimerMs);
    this.#callTimer = setTimeout(giveUp, limitMs);
  }

  /** The advice in the error about a missing call. */
  get #advice() {
    const lacksRequest = this.#find(({ step }) => !step.called && isModelCall(step.name));
    if (!lacksRequest || !this.replies.hasNewRequest) return "If the code has changed, use run.changed.";
    // Only the scope of a step's function has an `outer`, which is that step.
    const why = this.#scope.outer ? "a later step may have used the old reply" : "the request is not inside a step";
    return `The prompt has changed, and ${why}. Keep the old prompt for open runs with run.changed.`;
  }
}

/**
 * Returns the calls and the results of a scope, in the order in which its code has seen them, and their steps by name.
 * @param {Stored[]} records
 * @param {string} prefix
 * @returns {[Entry[], Map<string, Recorded>]}
 */
function entriesOf(records, prefix) {
  /** @type {Map<string, Recorded>} */
  const steps = new Map();
  /** @type {Entry[]} */
  const entries = [];
  let results = 0;
  let isSorted = true;
  /**
   * The time of each host's first record, by epoch. `ms` counts from there, so it excludes the time without a host.
   * @type {Map<number, number>}
   */
  const starts = new Map();
  /** A model call that was once dropped has lost its position. A later host can have made it at any time. */
  const onceDropped = new Set(
    prefix ? records.flatMap(({ record }) => record.dropped ?? []).map((name) => prefix + name) : [],
  );
  for (const { record, epoch, time } of records) {
    if (!starts.has(epoch)) starts.set(epoch, time);
    const name = /** @type {string} */ (record.step ?? record.begin);
    let step = steps.get(name);
    if (!step) {
      const ms = Math.max(record.ms ?? 0, time - (starts.get(epoch) ?? time));
      step = { name, ms, hasResult: false, called: false, passed: false, optional: false, at: 0 };
      steps.set(name, step);
      // `records.length` is more than any number of results, so it sorts such a call to the end.
      const seen = onceDropped.has(name) ? records.length : Math.min(record.seen ?? results, results);
      isSorted &&= seen === results;
      entries.push({ isCall: true, step, seen });
    }
    if (record.step === undefined) continue;
    step.hasResult = true;
    entries.push({ isCall: false, step, seen: results++ });
  }
  // A start record can be stored after results that came later than its call. Move such calls back to their position.
  if (!isSorted) entries.sort((a, b) => a.seen - b.seen || Number(b.isCall) - Number(a.isCall));
  entries.forEach(({ isCall, step }, at) => {
    if (isCall) step.at = at;
  });
  return [entries, steps];
}
