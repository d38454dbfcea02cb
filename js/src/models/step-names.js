// A new host finds the stored reply of a model call by the name of its step. A counter would not do as a name, because
// parallel calls come in no fixed order. One hash of the request would not do either, because a clock or a deploy can
// change the prompt. So the name has up to four digests of the request, from coarse to exact: `model:A:B:C:D`.
//
// A request that equals a recorded one gets that name. A changed request gets the name of the recorded call that it
// fits best. If that is ambiguous, the request is sent anew if the recorded call can be dropped. Otherwise the run
// fails with `steps_diverged`, so that no call gets a wrong reply. Each scope (the agent, or the function of one step)
// matches its own calls.
import { digest } from "../platform/digest.js";
import { pause } from "../platform/timers.js";
import { perObject } from "../platform/per-object-cache.js";
import { isModelCall, droppableAmong } from "../records/dropped-model-calls.js";
import { unwrapped } from "../records/text-deduplication.js";
import { warnOnce } from "../warnings.js";
import { failRun } from "./failures.js";
import { formsOf } from "./request-normalization.js";
/** @import { ModelRequest, Scope } from "../types.js" */

/**
 * @typedef {string[]} Digests of a request, from coarse to exact
 * @typedef {Object} RecordedCall a model call of an earlier host
 * @property {string} name without the prefix of its scope, and without its number
 * @property {string} step the full name
 * @property {Digests} digests
 * @property {number} number counts the steps with this name in the scope, from 1
 * @property {number} began the index of its start record
 * @property {number} ended the index of its outcome, or Infinity
 * @property {boolean} [retried] its outcome is from a failed run
 */

/**
 * The fit of two requests is the number of their equal digests, counted from the first. The digests cover:
 * 1. the last user message, and the number of tool results after it
 * 2. the request without the words that have a digit, such as dates and ids
 * 3. the request without its times
 * 4. the whole request
 */
const byUserMessage = 1;
const byWords = 2;
const byAllButTimes = 3;
const exactly = 4;

/** How long the first changed request of a scope waits, in case a parallel request fits the stored reply better. */
const firstWaitMs = 500;
/** The same for later ones. */
const laterWaitMs = 5;

/** @param {unknown[]} parts */
const shortDigest = async (...parts) => (await digest(JSON.stringify(parts))).slice(0, 8);

/**
 * Like `shortDigest`, with one more string that is escaped for JSON already. That saves escaping a long request again.
 * @param {unknown[]} parts
 * @param {string} form
 */
const shortDigestWith = async (parts, form) =>
  (await digest(`${JSON.stringify(parts).slice(0, -1)},"${form}"]`)).slice(0, 8);

/**
 * Returns the coarsest digest: that of the last user message, and of the number of tool results after it.
 * @param {Pick<ModelRequest, "format" | "body" | "streams">} request
 */
function userMessageDigestOf({ format, body, streams }) {
  const inputs = format.inputsOf(body).filter((input) => !("calls" in input));
  const userAt = inputs.findLastIndex((input) => "asks" in input);
  return shortDigest(
    format.name,
    streams,
    inputs[userAt],
    inputs.length - 1 - userAt,
    body.previous_response_id ?? body.thread?.previous_message_id,
  );
}

/**
 * Reports whether an earlier host has sent a request with the same last user message.
 * @param {import("../types.js").Steps} steps
 * @param {ModelRequest["format"]} format
 * @param {ModelRequest["body"]} body
 */
export async function wasRequested({ past }, format, body) {
  const digests = await Promise.all([true, false].map((streams) => userMessageDigestOf({ format, body, streams })));
  return past.records.some(({ begin, step }) =>
    digests.some((userMessage) => `/${step ?? begin}`.includes(`/model:${userMessage}:`)),
  );
}

/**
 * @param {ModelRequest} request
 * @returns {Promise<Digests>}
 */
export function digestsOf({ format, url, body, text, streams }) {
  const { shape, timeless, whole } = formsOf(text);
  const exact = shortDigestWith([url.host], whole);
  return Promise.all([
    userMessageDigestOf({ format, body, streams }),
    shortDigestWith([url.pathname, body.model], shape),
    timeless.length === whole.length ? exact : shortDigestWith([url.host], timeless),
    exact,
  ]);
}

/**
 * Returns the step name for a request. If the request has no times, its last two digests are equal, and one is left
 * out.
 * @param {Digests} digests
 */
function stepNameOf(digests) {
  const [userMessage, shape, timeless, whole] = digests;
  const parts = timeless === whole ? [userMessage, shape, timeless] : digests;
  return ["model", ...parts].join(":");
}

/**
 * Returns the number of equal digests, counted from the first.
 * @param {Digests} a
 * @param {Digests} b
 */
function fitOf(a, b) {
  let equal = 0;
  while (equal < a.length && a[equal] === b[equal]) equal++;
  return equal;
}

/**
 * Returns the replies that earlier hosts have stored, also inside steps that this host skips.
 * @type {(steps: import("../types.js").Steps) => import("./reply-record.js").Reply[]}
 */
export const earlierReplies = ({ past }) =>
  past.records.filter(({ step = "", value }) => isModelCall(step) && value).map(({ value }) => unwrapped(value));

/** Returns the StepNames of a scope. The scope must have loaded its step records. */
export const namesIn = perObject((/** @type {Scope} */ scope) => new StepNames(scope));

/** Matches the requests of a scope to the model calls that earlier hosts have recorded. */
class StepNames {
  #scope;
  /** @type {RecordedCall[]} */
  #recorded;
  /** The names of the recorded steps whose replies nothing has used, so that sending them again is safe. */
  #droppable;
  /**
   * The changed requests that have got a stored reply, each with the request that the reply was for.
   * @type {Array<{ taker: Digests, owner: Digests }>}
   */
  #reassigned = [];
  /**
   * The changed requests that are waiting to choose a recorded call.
   * @type {Set<Digests>}
   */
  #undecided = new Set();
  /** @type {Promise<void> | undefined} */
  #firstWait;
  /** Whether a changed request has been matched already. Later ones then wait only briefly. */
  #hasChanged = false;

  /** @param {Scope} scope */
  constructor(scope) {
    this.#scope = scope;
    /** @type {Map<string, RecordedCall>} */
    const calls = new Map();
    /** @type {Set<string>} */
    const steps = new Set();
    for (const [index, { begin, step, retried }] of scope.past.records.entries()) {
      // A step has a start record, with its full name in `begin`, and an outcome record, with that name in `step`.
      const numbered = step ?? begin;
      // Skip the steps of other scopes, and those nested in a step of this one.
      if (!numbered?.startsWith(scope.prefix) || numbered.includes("/", scope.prefix.length)) continue;
      steps.add(numbered);
      if (!isModelCall(numbered)) continue;
      const [name, number] = numbered.slice(scope.prefix.length).split("#");
      const [, userMessage, shape, timeless, whole = timeless] = name.split(":");
      const call = calls.get(numbered) ?? {
        name,
        step: numbered,
        digests: [userMessage, shape, timeless, whole],
        number: Number(number),
        began: index,
        ended: Infinity,
      };
      calls.set(numbered, step === undefined ? call : { ...call, ended: index, retried });
    }
    this.#recorded = [...calls.values()];
    // The agent's own scope, which has no `outer` step, never drops a call.
    this.#droppable = droppableAmong(scope.outer ? steps : []);
  }

  /**
   * Chooses the step name for a request, and calls `step` with it. That function must begin the step at once, so that
   * no other request chooses the same recorded call.
   * @template T
   * @param {Digests} request
   * @param {(name: string) => Promise<T>} step
   */
  async start(request, step) {
    const { best } = this.#candidates(request);
    // `best` is the best fit among the recorded calls that are left. It is 0 if none fits, and the call is then new.
    if (best === exactly) return step(stepNameOf(request));
    if (best > 0) {
      // The request has changed since an earlier host sent it. Wait, because a parallel request may fit that call
      // better.
      this.#undecided.add(request);
      if (this.#hasChanged) {
        await pause(laterWaitMs);
      } else {
        this.#firstWait ??= pause(firstWaitMs).then(() => {
          this.#firstWait = undefined;
        });
        await this.#firstWait;
      }
      // The worse a request fits, the longer it waits, so that better fitting requests choose first.
      for (let turn = byAllButTimes; turn > this.#candidates(request).best; turn--) await pause(laterWaitMs);
      this.#undecided.delete(request);
    }
    return step(this.#closestTo(request));
  }

  /**
   * Returns the name of the recorded call that a changed request stands for, or else the request's own name.
   * @param {Digests} request
   */
  #closestTo(request) {
    const {
      best,
      calls: [first, ...others],
    } = this.#candidates(request);
    this.#checkReassigned(request, best);
    if (!first) return stepNameOf(request);
    // The match is ambiguous if a similar call ran in parallel on the earlier host, or does so on this one. That
    // matters only for a call with an outcome. A call without one is sent again, so nobody gets a wrong reply.
    // `began` and `ended` are positions in the step records. `ended` is Infinity for a call without an outcome. So this
    // finds another candidate that began before `first` ended, where at least one of the two has an outcome.
    const wasParallel = others.some(
      ({ name, began, ended }) => name !== first.name && began < first.ended && Math.min(ended, first.ended) < Infinity,
    );
    // This finds another waiting request that resembles this one as much as the recorded call does, but is not equal.
    const isParallel =
      first.ended < Infinity &&
      [...this.#undecided].some((other) => fitOf(other, request) >= best && fitOf(other, request) < exactly);
    if (wasParallel || isParallel) {
      // Nothing has used the recorded reply, so the request can be sent anew under its own name.
      if (this.#droppable.has(first.step)) return stepNameOf(request);
      throw this.#diverge(request);
    }
    if (first.ended < Infinity) this.#reassigned.push({ taker: request, owner: first.digests });
    this.#hasChanged = true;
    return first.name;
  }

  /**
   * Throws if a changed request has got a stored reply, and this request fits that reply as well or better. Only their
   * order could tell the two apart, and timers can reverse that. The requests of a loop differ only in their times, so
   * for these it only warns.
   * @param {Digests} request
   * @param {number} best how well it fits a call that is left
   */
  #checkReassigned(request, best) {
    for (const { taker, owner } of this.#reassigned) {
      // `owner` is the recorded request, and `taker` the changed request that has got its reply. This request competes
      // with the taker if it resembles the taker as much as the taker resembles the owner, and has no better call left.
      const takerFit = fitOf(taker, owner);
      const likeness = fitOf(request, taker);
      const competes = best <= takerFit && likeness >= takerFit;
      if (fitOf(request, owner) > takerFit || (competes && likeness < byAllButTimes)) throw this.#diverge(request);
      if (competes && likeness === byAllButTimes) {
        warnOnce(
          "several requests to a model differ only in their times, so a new host has given them the stored replies in their order. If that order can change, put each into a step with its own name",
        );
      }
    }
  }

  /**
   * Returns the calls that fit a request best, among those that this host has not made yet.
   * @param {Digests} request
   */
  #candidates(request) {
    const open = this.#recorded.filter(
      (call) =>
        call.digests[0] === request[0] &&
        // The steps with one name are numbered. This host has not yet used the name as often as the call's number says.
        call.number > this.#scope.countOf(call.name) &&
        fitOf(request, call.digests) >= this.#leastFit(call),
    );
    const best = open.reduce((most, { digests }) => Math.max(most, fitOf(request, digests)), 0);
    return { best, calls: open.filter(({ digests }) => fitOf(request, digests) === best) };
  }

  /**
   * Returns how well a request must fit a call to get its reply.
   * @param {RecordedCall} call
   */
  #leastFit({ step, retried }) {
    // The replay has discarded this call's reply. Its prompt can depend on another discarded reply, so only the times
    // may differ. An older copy of this package lacks `replies`.
    if (this.#scope.order.replies?.isDropped(step)) return byAllButTimes;
    // In the retry of a failed step, a prompt with other words is the fix, so it must not get the old reply.
    return retried && this.#droppable.has(step) ? byWords : byUserMessage;
  }

  /** @param {Digests} request */
  #diverge(request) {
    return failRun(
      this.#scope,
      "steps_diverged",
      "Several calls of a model have the same last user message, and their prompts have changed since an earlier host sent them. " +
        `This host cannot tell which reply belongs to ${this.#scope.prefix}${stepNameOf(request)}. Put each call or branch into a step with its own name.`,
    );
  }
}
