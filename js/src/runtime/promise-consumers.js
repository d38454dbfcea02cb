// An *inbox* is a step that takes the user's queued messages. It must not take messages that nobody would read (see
// lost-race-detection.js). But JavaScript does not tell a promise who waits for it, or that it has lost a race. So this
// file monkey-patches the promises of steps, and records their *consumers*: each `then` and each `await`. It only
// collects them, and inbox-consumers.js judges them.
//
// `Promise.race` passes the same two native functions to the `then` of all its entries: the `resolve` and `reject` of
// its own promise. They are called *settlers* here. Once one entry has called a settler, the other entries have lost.
/** @import { StepCall } from "../types.js" */

/**
 * @typedef {Object} Consumer one `then` or `await` on a watched promise. For an `await`, no property is set
 * @property {WatchedPromise} [chained] the promise that `then` has returned
 * @property {Function[]} [settlers] the callbacks, if they are the `resolve` and `reject` of another promise
 * @property {string} [combinator] the method of Promise that has called `then`: race, any, all or allSettled
 * @property {boolean} [isUserCallback] the callbacks are not settlers
 * @property {boolean} [onlyCatches] there is no callback for the value
 * @typedef {Object} WatchedPromise the promise of an inbox, or a promise that is chained to it
 * @property {Promise<unknown>} promise
 * @property {Consumer[]} consumers
 * @property {() => void} onConsumer is called for each new consumer
 */

const { then: nativeThen } = Promise.prototype;
/** @type {WeakMap<object, WatchedPromise>} */
const watchedPromises = new WeakMap();
/** @type {WeakSet<Function>} */
const calledSettlers = new WeakSet();
/** @type {WeakSet<StepCall>} */
const racedSteps = new WeakSet();
/** The native `then` reads `constructor`, as `await` does. This flag tells the two apart. */
let isInNativeThen = false;

/**
 * Begins to record the consumers of an inbox's promise, and of all promises that get chained to it.
 * @param {Promise<unknown>} promise
 * @param {() => void} onConsumer
 */
export function watchConsumers(promise, onConsumer) {
  /** @type {WatchedPromise} */
  const watched = { promise, consumers: [], onConsumer };
  watchedPromises.set(promise, watched);
  // `await` calls no `then`, but it reads `constructor`.
  const get = () => {
    if (!isInNativeThen) addConsumer(watched, {});
    return Promise;
  };
  Object.defineProperty(patchThen(promise), "constructor", { get, configurable: true });
  return watched;
}

/**
 * Replaces the `then` of a promise, so that this file notices when the promise enters or wins a race.
 * @template T
 * @param {Promise<T>} promise
 * @param {StepCall} [step] the step from which the promise stems
 */
export function patchThen(promise, step) {
  promise.then = /** @type {any} */ (then.bind(promise, step)); // a bound function adds no line to the stack
  return promise;
}

/**
 * Reports whether a step was an entry of a race while an inbox was open.
 * @param {StepCall} step
 */
export const wasRaced = (step) => racedSteps.has(step);

/**
 * Reports whether a consumer is a race, or a similar promise, that a step has already settled.
 * @param {Consumer} consumer
 */
export const isSettled = ({ settlers }) => settlers?.some((settler) => calledSettlers.has(settler)) ?? false;

/**
 * Makes a promise the winner of a race, and reports whether the race was still open. The trick: `resolve` reads the
 * `then` of its argument only if the race is not decided yet.
 * @param {Function} resolveRace
 * @param {Promise<unknown>} promise
 */
export function tryToWin(resolveRace, promise) {
  let wasOpen = false;
  resolveRace({
    get then() {
      wasOpen = true;
      return nativeThen.bind(promise);
    },
  });
  return wasOpen;
}

/**
 * The patched `then`. It works like the native one, and records who waits.
 * @this {Promise<unknown>}
 * @param {StepCall | undefined} step
 * @param {any} onValue
 * @param {any} onError
 */
function then(step, onValue, onError) {
  const watched = watchedPromises.get(this);
  const settlers = settlersAmong(onValue, onError);
  const chained = callNativeThen(this, onValue, onError, settlers !== undefined);

  // A stack trace is expensive, so look for a race only if this promise stems from an inbox, or if the
  // code that has called its step has an open inbox.
  const needsCaller = settlers && (watched || step?.scope.races.hasInbox);
  const combinator = needsCaller ? combinatorIn(new Error()) : undefined;
  if (step && isRace(combinator)) racedSteps.add(step);

  if (!watched) return patchThen(chained, step);
  if (settlers) removeFalseAwait(watched);
  addConsumer(watched, {
    chained: watchConsumers(chained, watched.onConsumer),
    settlers,
    combinator,
    isUserCallback: !settlers,
    onlyCatches: typeof onValue !== "function",
  });
  return chained;
}

/**
 * Registers two callbacks. If they are settlers, it first adds a reaction that records their call.
 * @param {Promise<unknown>} promise
 * @param {any} onValue
 * @param {any} onError
 * @param {boolean} areSettlers
 */
function callNativeThen(promise, onValue, onError, areSettlers) {
  isInNativeThen = true;
  if (areSettlers) {
    nativeThen.call(
      promise,
      () => calledSettlers.add(onValue),
      () => calledSettlers.add(onError),
    );
  }
  const chained = nativeThen.call(promise, onValue, onError);
  isInNativeThen = false;
  return chained;
}

/**
 * Adds a consumer to a promise, and removes the consumers whose races are over.
 * @param {WatchedPromise} watched
 * @param {Consumer} consumer
 */
function addConsumer(watched, consumer) {
  watched.consumers = [...watched.consumers.filter((earlier) => !isSettled(earlier)), consumer];
  watched.onConsumer();
}

/**
 * Before the runtime passes settlers to `then`, it reads `constructor`. The getter in `watchConsumers` records that
 * read as an `await`, which is a consumer without `chained`. This removes that consumer again.
 * @param {WatchedPromise} watched
 */
function removeFalseAwait({ consumers }) {
  if (consumers.at(-1)?.chained === undefined) consumers.pop();
}

/**
 * Returns the callbacks of a `then` if they are the native `resolve` and `reject` of a promise.
 * @param {any} onValue
 * @param {any} onError
 */
const settlersAmong = (onValue, onError) => (isSettler(onValue) && isSettler(onError) ? [onValue, onError] : undefined);

/** @param {unknown} fn */
const isSettler = (fn) =>
  typeof fn === "function" && fn.name === "" && Function.prototype.toString.call(fn).includes("[native code]");

/** @param {string | undefined} combinator */
const isRace = (combinator) => combinator === "race" || combinator === "any";

/**
 * Returns the method of Promise that has called `then`, if the stack of the runtime shows it.
 * @param {Error} error made in `then`
 */
function combinatorIn({ stack = "" }) {
  // The first frame is the patched `then` itself, and the second is its caller.
  const [, caller = ""] = String(stack)
    .replace(/^Error.*\n/, "")
    .split("\n");
  // Matches the caller's frame, such as "at Promise.race (<anonymous>)" or "race@[native code]".
  return /^\s*(?:at )?(?:Function\.|Promise\.)?(race|any|allSettled|all)(?: \(|@)/.exec(caller)?.[1];
}
