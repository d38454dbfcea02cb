// The order in which the code of one scope has called steps and got their results. A new host repeats it.
import { RunlogError } from "../error.js";
import { turn } from "../pause.js";

/**
 * @typedef {Object} Stored a step record of the scope
 * @property {{ begin?: string, step?: string, seen?: number, ms?: number }} record
 * @property {number} epoch
 * @property {number} time
 * @typedef {{ isCall: boolean, name: string, ms: number }} Entry a call or a result. `ms`: how long its host had been in the scope
 */

/** How much longer than an earlier host this one may need for a call. */
const graceMs = 10_000;
/** The same in a test, where somebody waits for the verdict. */
const testGraceMs = 2000;

/** @param {string} name */
const withoutNumber = (name) => name.slice(0, name.lastIndexOf("#"));

/** Order hands over the results of one scope, each in a turn of its own. It holds new work back until the stored results are used. */
export class Order {
  #entries;
  /** The names of the recorded calls, and whether each has a result. @type {Map<string, boolean>} */
  #recorded;
  #path;
  #scope;
  #mayOmit;
  #test;
  #entered;
  /** The number of results that were handed over. */
  #seen = 0;
  /** The number of calls that wait for their result. */
  #open = 0;
  /** @type {Set<string>} */
  #called = new Set();
  /** The steps that an earlier host has called while it saw the progress of another step. @type {Set<string>} */
  #optional = new Set();
  /** The stored results whose turn has come. @type {Set<string>} */
  #passed = new Set();
  /** Who waits for a stored result, by its name, or for the last entry. @type {Map<string | symbol, () => void>} */
  #waiting = new Map();
  #wake = () => {};
  /** Resolves when the newest result was handed over. @type {Promise<void> | undefined} */
  #line;
  #replaying;

  /**
   * @param {Stored[]} records
   * @param {Object} facts
   * @param {import("./scope.js").Scope} facts.scope
   * @param {AbortController} facts.path aborts when the host stops, or cannot follow the earlier hosts
   * @param {number} facts.entered when this host entered the scope, as `performance.now` gives it
   * @param {(name: string) => boolean} facts.mayOmit whether this host need not call a recorded step
   * @param {import("../hold.js").Test} [facts.test]
   */
  constructor(records, { scope, path, entered, mayOmit, test }) {
    this.#scope = scope;
    this.#entries = entriesOf(records);
    this.#recorded = new Map(this.#entries.map(({ name, isCall }) => [name, !isCall]));
    this.#replaying = this.#entries.length > 0;
    this.#path = path;
    this.#entered = entered;
    this.#mayOmit = mayOmit;
    this.#test = test;
  }

  /**
   * call notes a call. It returns the members of the step's first `begin` that the place and the time of that record do not tell.
   * @param {string} name
   * @param {boolean} [streams] whether code outside the step sees its progress, as the callbacks of a model call do
   */
  call(name, streams) {
    if (this.#replaying) this.#called.add(name);
    if (this.#replaying && streams) this.#excuseCallsDuring(name);
    this.#wake();
    const ms = Math.round(performance.now() - this.#entered);
    return { seen: this.#open++ > 0 || this.#replaying ? this.#seen : undefined, ms: this.#entries.length > 0 && ms >= 1000 ? ms : undefined };
  }

  /** Whether the earlier hosts came further than this one is. */
  get isBehind() {
    return this.#next !== undefined;
  }

  /** Whether no further stored result is handed over before this host has made a recorded call. */
  get isCallDue() {
    return this.#next?.isCall === true;
  }

  /** The first entry that this host has not repeated. */
  get #next() {
    return this.#replaying ? this.#entries.find(({ isCall, name }) => !this.#isOptional(name) && !(isCall ? this.#called : this.#passed).has(name)) : undefined;
  }

  /** The first recorded step that this host must call, and has not called. */
  get missing() {
    return this.#entries.find(({ name }) => !this.#called.has(name) && !this.#isOptional(name))?.name;
  }

  /** Resolves when the results so far were handed over. */
  get handedOver() {
    return this.#line;
  }

  /** hasCall reports whether the recorded order has the call of a step. @param {string} name */
  hasCall(name) {
    return this.#recorded.has(name);
  }

  /**
   * stored resolves when it is the turn of a stored result. A result from before a retry has no place in the order.
   * @param {string} name
   */
  async stored(name) {
    await (this.#passed.has(name) || !this.#recorded.get(name) ? turn() : this.#wait(name));
    this.#open--;
  }

  /** replayed resolves when this host has made all recorded calls, and has got all stored results. */
  async replayed() {
    if (this.#replaying) await this.#wait(Symbol());
    this.#scope.throwIfStopped();
  }

  /** live resolves when it is the turn of a result that was just stored. */
  live() {
    return (this.#line = Promise.resolve(this.#line).then(turn).then(() => void (this.#seen++, this.#open--)));
  }

  /**
   * excuseCallsDuring makes the calls optional that the progress of a step may have caused. A callback that awaits its steps falls
   * behind the stream. So its names stay optional after the result, until the next step of that kind.
   * @param {string} name
   */
  #excuseCallsDuring(name) {
    const begin = this.#entries.findIndex((entry) => entry.name === name);
    if (begin < 0) return;
    const names = new Set();
    let ended = false;
    for (let at = begin + 1; at < this.#entries.length; at++) {
      const { isCall, name: other } = this.#entries[at];
      ended ||= other === name;
      if (!isCall) continue;
      if (ended && withoutNumber(other) === withoutNumber(name)) return;
      if (!ended) names.add(withoutNumber(other));
      if (names.has(withoutNumber(other))) this.#optional.add(other);
    }
  }

  /** @param {string} name */
  #isOptional(name) {
    return this.#optional.has(name) || this.#mayOmit(name);
  }

  /** @param {string | symbol} what */
  async #wait(what) {
    this.#scope.throwIfStopped();
    const reached = new Promise((resolve) => this.#waiting.set(what, () => resolve(undefined)));
    this.#line ??= this.#replay();
    this.#wake();
    await reached;
    this.#scope.throwIfStopped();
  }

  async #replay() {
    const signals = [this.#path.signal, this.#scope.signal];
    const wake = () => this.#wake();
    for (const signal of signals) signal.addEventListener("abort", wake);
    for (const entry of this.#entries) {
      if (entry.isCall) await this.#untilCalled(entry);
      else await turn();
      if (this.#scope.isStopped) break;
      if (entry.isCall) continue;
      this.#seen++;
      this.#passed.add(entry.name);
      this.#waiting.get(entry.name)?.();
      this.#waiting.delete(entry.name);
    }
    for (const signal of signals) signal.removeEventListener("abort", wake);
    this.#replaying = false;
    for (const resolve of this.#waiting.values()) resolve();
    this.#waiting.clear();
  }

  /**
   * untilCalled has a time limit only while somebody waits. Otherwise the agent is busy with its own code.
   * @param {Entry} entry
   */
  async #untilCalled({ name, ms }) {
    const giveUp = () => this.#path.abort(
      new RunlogError("steps_diverged", `An earlier host has called the step ${name}, and this host does not. If the code has changed, use run.changed.`));
    const limitMs = this.#test ? Math.min(ms, this.#test.earlierMs) + testGraceMs : Math.min(ms + graceMs, 2 ** 31 - 1);
    let timer;
    while (!this.#called.has(name) && !this.#isOptional(name) && !this.#scope.isStopped) {
      if (this.#waiting.size > 0) timer ??= setTimeout(giveUp, limitMs);
      await new Promise((resolve) => (this.#wake = () => resolve(undefined)));
    }
    clearTimeout(timer);
  }
}

/**
 * entriesOf returns the calls and the results of a scope, in the order in which its code has seen them.
 * @param {Stored[]} records
 * @returns {Entry[]}
 */
function entriesOf(records) {
  /** The calls, by the number of results before them. @type {Entry[][]} */
  const calls = [];
  /** @type {Entry[]} */
  const results = [];
  const called = new Set();
  /** The time of each host's first record. So time without a host does not count. @type {Map<number, number>} */
  const starts = new Map();
  for (const { record, epoch, time } of records) {
    if (!starts.has(epoch)) starts.set(epoch, time);
    const name = /** @type {string} */ (record.step ?? record.begin);
    const ms = Math.max(record.ms ?? 0, time - (starts.get(epoch) ?? time));
    if (!called.has(name)) (calls[Math.min(record.seen ?? Infinity, results.length)] ??= []).push({ isCall: true, name, ms });
    called.add(name);
    if (record.step !== undefined) results.push({ isCall: false, name, ms });
  }
  return [...results.flatMap((result, n) => [...(calls[n] ?? []), result]), ...(calls[results.length] ?? [])];
}
