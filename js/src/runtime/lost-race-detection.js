// `run.inbox` is a step that takes the user messages that are queued behind a run. An agent can race it against a
// sleep:
//
//   await Promise.race([run.inbox("reply", { waitMs: Infinity }), run.sleep("timeout", 60_000)]);
//
// If the inbox loses, it must not take messages, because nobody would read them. An agent can say so by aborting the
// signal of the inbox. For an inbox without a signal, this file finds out whether the agent still waits for it.
//
// JavaScript does not notify the losers of a race. So this file monkey-patches `then` on the promises of steps, to
// record who waits for them. `Promise.race` passes the same two native functions, the *settlers* of its own promise, to
// the `then` of all its entries. Once another step has called one of these settlers, the inbox has lost.
//
// An `await` inside an async function hides who waits, so the rest is a heuristic. It stays for the programs that rely
// on it: do not extend it.
/** @import { Task, Timer } from "../types.js" */

/**
 * @typedef {Object} Consumer one `then` or `await` on the promise of an inbox, or on a promise chained to it
 * @property {Link} [next] what waits for the promise that `then` has returned
 * @property {Function[]} [settlers] the functions with which the runtime settles another promise, such as that of a
 *   race
 * @property {string} [combinator] the method of Promise that waits: race, any, all or allSettled
 * @property {boolean} [listens] it is a callback of the agent, and not a settler
 * @property {boolean} [onlyCatches] it has no callback for the value
 * @typedef {Object} Link the promise of an inbox, or a promise chained to it
 * @property {InboxConsumers} audience tracks the whole chain
 * @property {Consumer[]} consumers
 * @property {Promise<unknown>} promise
 * @typedef {Object} Guess what the agent has done since the inbox has probably lost a race
 * @property {Set<string>} waits the names, without digits, of the winner and of the competing steps since then
 * @property {Set<Task>} later the steps that were called since then, and have not ended
 * @property {boolean} [loops] a name in `waits` has come again, so the agent is in a loop
 * @property {boolean} [replaced] the agent has called another inbox
 * @property {boolean} [idle] no step has been open for `idleMs`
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
/** Set while this module calls the native `then`, which reads `constructor`. Any other read counts as an `await`. */
let isOwnRead = false;

/** Tells the open inboxes of one scope (the agent, or the function of a step) when its other steps begin and end. */
export class Races {
  /** The number of steps that have ended. Steps that are called in the same round may be entries of one race. */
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
 * Tracks who waits for one inbox. If the promises of steps are raced directly, it knows the winner. If an async
 * function awaits the inbox, it guesses from what the agent does after a competing step has ended.
 */
export class InboxConsumers {
  #races;
  /** The link of the inbox's own promise. */
  #root;
  /** The round in which somebody has last begun to wait. */
  #round;
  /**
   * Set when a competing step from `#round` has ended before the inbox.
   * @type {Guess | undefined}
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

  /** Records that the inbox has a new consumer. Any earlier guess is then outdated. */
  joined() {
    clearTimeout(this.#timer);
    this.#round = this.#races.round;
    this.#guess = undefined;
    this.#change();
  }

  /**
   * Records the call of another step. If a competing step comes again, and no new inbox, the agent is probably in a
   * loop that runs beside the inbox, and still listens.
   * @param {Task} task
   */
  called(task) {
    const guess = this.#guess;
    if (!guess) return;
    clearTimeout(this.#timer);
    guess.idle = false;
    guess.later.add(task);
    // A new inbox suggests that the agent has given this one up.
    guess.replaced ||= task.awaited?.inbox;
    if (guess.loops) return;
    // A new name proves nothing yet. A name that comes again shows a loop.
    if (!guess.waits.has(nameWithoutDigits(task))) {
      if (competesWithInbox(task)) guess.waits.add(nameWithoutDigits(task));
      return;
    }
    guess.loops = true;
    this.#change();
  }

  /**
   * Records the end of another step. If that step may have won a race against the inbox, the guessing begins.
   * @param {Task} task
   * @param {number} [round] in which the step was called
   */
  ended(task, round) {
    if (round === this.#round && competesWithInbox(task))
      this.#guess ??= { waits: new Set([nameWithoutDigits(task)]), later: new Set() };
    const guess = this.#guess;
    guess?.later.delete(task);
    // When the last step since the lost race has ended, start the timer after which the agent counts as idle.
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
    // A `catch` passes the value on. So it counts only if somebody waits for the promise that it has returned.
    const waiting = link.consumers.filter(({ onlyCatches, next }) => !onlyCatches || next?.consumers.length);
    return waiting.length === 0 || waiting.some((consumer) => this.#stillWaits(consumer, link));
  }

  /**
   * Reports whether one consumer still waits. If it is an open race on the inbox itself, this makes the inbox its
   * winner.
   * @param {Consumer} consumer
   * @param {Link} link
   */
  #stillWaits(consumer, link) {
    const { next, settlers = [], combinator, listens } = consumer;
    // The consumer passes the value on to a chained promise, so the consumers of that promise decide.
    if (next?.consumers.length) return this.#isAwaited(next);
    // Another step has already settled the consumer's race.
    if (isSettled(consumer)) return false;
    // A callback of the agent always gets the value, and these two combinators wait for all their entries.
    if (listens || combinator === "all" || combinator === "allSettled") return true;
    // `Promise.race` or `Promise.any` has the inbox itself as an entry. Win that race now, if it is still open.
    if (combinator && link === this.#root) {
      this.hasWon = wins(settlers[0], link.promise);
      return this.hasWon;
    }
    const guess = this.#guess;
    // An `await` hides who waits, so guess. The agent listens if no competing step has ended, if it is idle, or if it
    // loops beside this inbox and has called no other one.
    if (!guess || guess.idle) return true;
    return Boolean(guess.loops && !guess.replaced);
  }
}

/**
 * Resolves a race with a promise, and reports whether the race was still open. The trick: `resolve` reads the `then` of
 * its argument only if the race is not decided yet.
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
 * Replaces the `then` of a promise with the tracking `then` below.
 * @template T
 * @param {Promise<T>} promise
 * @param {Task} [origin] the step from which it stems
 */
function withTrackedThen(promise, origin) {
  promise.then = /** @type {any} */ (then.bind(promise, origin)); // a bound function adds no line to the stack
  return promise;
}

/**
 * Begins to record the consumers of a promise. `await` calls no `then`, but it reads `constructor`, so a getter sees
 * it.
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
 * Adds a consumer to a promise, and removes the consumers whose races are over.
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

  // Call the native `then`. If the callbacks are settlers, first add a reaction that records their call.
  isOwnRead = true;
  if (settlers)
    plainThen.call(
      this,
      () => calledSettlers.add(onValue),
      () => calledSettlers.add(onError),
    );
  const next = plainThen.call(this, onValue, onError);
  isOwnRead = false;

  // Find out whether a race has called `then`. That needs a stack trace, so do it only where an inbox is involved.
  const combinator = settlers && (link || origin?.scope.races.hasInbox) ? combinatorIn(new Error()) : undefined;
  if (origin && (combinator === "race" || combinator === "any")) raced.add(origin);

  // Only the promise of an inbox, and those chained to it, have a link that records consumers.
  if (!link) return withTrackedThen(next, origin);
  // Before it passes settlers, the runtime reads `constructor`. That read was recorded as an `await`, so remove it.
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
  // Matches the caller's frame, such as "at Promise.race (<anonymous>)" or "race@[native code]".
  return /^\s*(?:at )?(?:Function\.|Promise\.)?(race|any|allSettled|all)(?: \(|@)/.exec(caller)?.[1];
}

/**
 * Reports whether a function is the native `resolve` or `reject` of a promise.
 * @param {unknown} fn
 */
const isSettler = (fn) =>
  typeof fn === "function" && fn.name === "" && Function.prototype.toString.call(fn).includes("[native code]");

/** @param {Consumer} consumer */
const isSettled = ({ settlers }) => settlers?.some((settler) => calledSettlers.has(settler)) ?? false;

/**
 * Reports whether a step was in a race, or is a wait that agents often race against an inbox: a child or a time.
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
