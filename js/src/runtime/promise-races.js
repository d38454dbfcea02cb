// An agent can race an inbox against a sleep. If the inbox loses, it must not take messages, because nobody would read
// them. An inbox with a signal is aborted then. For one without, this file finds out whether the agent still waits.
//
// JavaScript does not notify the losers of a race, so the promises of steps record who waits for them. This is partly a
// guess. It stays for the programs that rely on it: do not extend it.
/** @import { Task, Timer } from "../types.js" */

/**
 * @typedef {Object} Consumer one `then` or `await` of the promise of an inbox, or of one that stems from it
 * @property {Link} [next] what waits for the promise that `then` has returned
 * @property {Function[]} [settlers] the functions with which the runtime settles another promise, such as that of a
 *   race
 * @property {string} [combinator] the method of Promise that waits
 * @property {boolean} [listens] it is a function of the agent
 * @property {boolean} [onlyCatches] it has no function for the value
 * @typedef {{ audience: InboxConsumers, consumers: Consumer[], promise: Promise<unknown> }} Link the promise of an
 *   inbox, or
 *   one
 *   that stems from it, with its consumers
 */

/**
 * An agent that has called no step for this time is taken to wait for its inbox. The host releases no run before that.
 */
const idleMs = 250;

const { then: plainThen } = Promise.prototype;
/**
 * The settlers that a step has called. All entries of a race get the same ones.
 * @type {WeakSet<Function>}
 */
const calledSettlers = new WeakSet();
/** @type {WeakMap<object, Link>} */
const links = new WeakMap();
/**
 * The steps that were entries of a race while an inbox was open.
 * @type {WeakSet<Task>}
 */
const raced = new WeakSet();
/** Whether this module reads the `constructor` of a promise. Otherwise that means that somebody awaits it. */
let isOwnRead = false;

/** Watches the steps of one scope for its open inboxes. */
export class Races {
  /** The number of steps that have ended. The steps that are called between two ends are called together. */
  round = 0;
  /** @type {Set<InboxConsumers>} */
  #audiences = new Set();

  get hasInbox() {
    return this.#audiences.size > 0;
  }

  /**
   * Tracks a step from its call on. Call the returned function when the step ends, before the agent learns of that.
   * @param {Task} task
   * @param {Promise<unknown>} promise what the agent gets
   */
  watch(task, promise) {
    const { round } = this;
    for (const audience of this.#audiences) audience.called(task);
    const isInboxWithoutSignal = task.awaited?.inbox && !task.awaited.signal;
    const consumers = isInboxWithoutSignal ? new InboxConsumers(this, promise) : undefined;
    if (consumers) {
      task.audience = consumers;
      this.#audiences.add(consumers);
    } else {
      withTrackedThen(promise, task);
    }
    return () => {
      // An aborted inbox has won no race, and the agent has gone on before its end.
      const isAborted = task.awaited?.signal?.aborted;
      if (!isAborted) this.round++;
      if (consumers) this.#audiences.delete(consumers.close());
      for (const audience of this.#audiences) audience.ended(task, isAborted ? undefined : round);
    };
  }
}

/**
 * All that waits for one inbox. For promises of steps, and those from their `then`, it knows who has won.
 * It cannot see who waits for an async function. There it guesses, from what the agent does after a sibling has ended.
 */
export class InboxConsumers {
  #races;
  #root;
  /** The round in which somebody has last begun to wait. */
  #round;
  /**
   * Set when a wait of that round has ended first. `waits`: that wait and the later ones. `later`: the steps since then
   * that have not ended.
   * @type {{ waits: Set<string>, later: Set<Task>, loops?: boolean, replaced?: boolean, idle?: boolean } | undefined}
   */
  #guess;
  /** @type {Timer | undefined} */
  #timer;
  /** Whether a race has made the inbox its winner, before the messages are stored. */
  hasWon = false;
  /** Whether `wants` may give another result than the last time. */
  hasChanged = false;
  onChange = () => {};

  /**
   * @param {Races} races
   * @param {Promise<unknown>} promise
   */
  constructor(races, promise) {
    this.#races = races;
    this.#round = races.round;
    this.#root = linked(promise, this);
  }

  /** Reports whether the agent still waits for the messages. If so, the inbox must be the next step that ends. */
  wants() {
    this.hasChanged = false;
    return this.hasWon || this.#isAwaited(this.#root);
  }

  /** Says that somebody begins to wait. */
  joined() {
    clearTimeout(this.#timer);
    this.#round = this.#races.round;
    this.#guess = undefined;
    this.#change();
  }

  /**
   * Records another step. If it is a wait that comes again, and no new inbox, the agent is in a loop beside a listener.
   * @param {Task} task
   */
  called(task) {
    const guess = this.#guess;
    if (!guess) return;
    clearTimeout(this.#timer);
    guess.idle = false;
    guess.later.add(task);
    guess.replaced ||= task.awaited?.inbox;
    if (guess.loops) return;
    if (!guess.waits.has(nameWithoutDigits(task))) {
      if (competesWithInbox(task)) guess.waits.add(nameWithoutDigits(task));
      return;
    }
    guess.loops = true;
    this.#change();
  }

  /**
   * @param {Task} task
   * @param {number} [round] of its call
   */
  ended(task, round) {
    if (round === this.#round && competesWithInbox(task))
      this.#guess ??= { waits: new Set([nameWithoutDigits(task)]), later: new Set() };
    const guess = this.#guess;
    guess?.later.delete(task);
    if (guess?.later.size !== 0 || guess.idle) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      guess.idle = true;
      this.#change();
    }, idleMs);
  }

  close() {
    clearTimeout(this.#timer);
    return this;
  }

  #change() {
    this.hasChanged = true;
    this.onChange();
  }

  /**
   * Reports whether the value of a promise would reach the agent. If nobody waits for it yet, somebody will later.
   * @param {Link} link
   * @returns {boolean}
   */
  #isAwaited(link) {
    const waiting = link.consumers.filter(({ onlyCatches, next }) => !onlyCatches || next?.consumers.length);
    return waiting.length === 0 || waiting.some((consumer) => this.#stillWaits(consumer, link));
  }

  /**
   * @param {Consumer} consumer
   * @param {Link} link
   */
  #stillWaits(consumer, link) {
    const { next, settlers = [], combinator, listens } = consumer;
    if (next?.consumers.length) return this.#isAwaited(next);
    if (isSettled(consumer)) return false;
    if (listens || combinator === "all" || combinator === "allSettled") return true;
    if (combinator && link === this.#root) {
      this.hasWon = wins(settlers[0], link.promise);
      return this.hasWon;
    }
    const guess = this.#guess;
    if (!guess || guess.idle) return true;
    return Boolean(guess.loops && !guess.replaced);
  }
}

/**
 * Resolves a race with a promise, and reports whether the race was still open. Only an open race reads `then`.
 * @param {Function} resolve of the race
 * @param {Promise<unknown>} promise
 */
function wins(resolve, promise) {
  let isOpen = false;
  resolve({
    get then() {
      isOpen = true;
      return plainThen.bind(promise);
    },
  });
  return isOpen;
}

/**
 * Gives a promise the `then` of this module.
 * @template T
 * @param {Promise<T>} promise
 * @param {Task} [origin] the step from which it stems
 */
function withTrackedThen(promise, origin) {
  promise.then = /** @type {any} */ (then.bind(promise, origin)); // a bound function adds no line to the stack
  return promise;
}

/**
 * Records all that waits for a promise. `await` calls no `then`, but it reads the constructor.
 * @param {Promise<unknown>} promise
 * @param {InboxConsumers} audience
 */
function linked(promise, audience) {
  /** @type {Link} */
  const link = { audience, consumers: [], promise };
  links.set(promise, link);
  const get = () => {
    if (!isOwnRead) join(link, {});
    return Promise;
  };
  Object.defineProperty(withTrackedThen(promise), "constructor", { get, configurable: true });
  return link;
}

/**
 * @param {Link} link
 * @param {Consumer} consumer
 */
function join(link, consumer) {
  link.consumers = [...link.consumers.filter((other) => !isSettled(other)), consumer];
  link.audience.joined();
}

/**
 * The `then` of the promises of steps. It works like the usual one, and records who waits.
 * @this {Promise<unknown>}
 * @param {Task | undefined} origin
 * @param {any} onValue
 * @param {any} onError
 */
function then(origin, onValue, onError) {
  const link = links.get(this);
  const settlers = isSettler(onValue) && isSettler(onError) ? [onValue, onError] : undefined;
  isOwnRead = true;
  if (settlers)
    plainThen.call(
      this,
      () => calledSettlers.add(onValue),
      () => calledSettlers.add(onError),
    );
  const next = plainThen.call(this, onValue, onError);
  isOwnRead = false;
  const combinator = settlers && (link || origin?.scope.races.hasInbox) ? combinatorIn(new Error()) : undefined;
  if (origin && (combinator === "race" || combinator === "any")) raced.add(origin);
  if (!link) return withTrackedThen(next, origin);
  // The runtime has just read the constructor.
  if (settlers && link.consumers.at(-1)?.next === undefined) link.consumers.pop();
  join(link, {
    next: linked(next, link.audience),
    settlers,
    combinator,
    listens: !settlers,
    onlyCatches: typeof onValue !== "function",
  });
  return next;
}

/**
 * Returns the method of Promise that has called `then`, if the stack of the runtime shows it.
 * @param {Error} error made in `then`
 */
function combinatorIn({ stack = "" }) {
  const [, caller = ""] = String(stack)
    .replace(/^Error.*\n/, "")
    .split("\n");
  return /^\s*(?:at )?(?:Function\.|Promise\.)?(race|any|allSettled|all)(?: \(|@)/.exec(caller)?.[1];
}

/**
 * Reports whether the runtime has made a function, to settle a promise.
 * @param {unknown} fn
 */
const isSettler = (fn) =>
  typeof fn === "function" && fn.name === "" && Function.prototype.toString.call(fn).includes("[native code]");

/** @param {Consumer} consumer */
const isSettled = ({ settlers }) => settlers?.some((settler) => calledSettlers.has(settler)) ?? false;

/**
 * Reports whether a step was in a race, or is a wait that agents race against an inbox.
 * @param {Task} task
 */
function competesWithInbox(task) {
  if (raced.has(task)) return true;
  const { call, until } = task.awaited ?? {};
  return call ? !call.defer : until !== undefined;
}

/**
 * Returns what the names of a step in a loop have in common.
 * @param {Task} task
 */
const nameWithoutDigits = ({ name }) => name.replace(/\d+/g, "");
