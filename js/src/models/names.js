// The names of the steps of model calls. A new host must find each answer again, although a clock or a deploy can change a request,
// and although parallel calls come in no fixed order.
import { digest } from "../digest.js";
import { RunlogError } from "../error.js";
import { pause } from "../pause.js";

/**
 * @typedef {import("../steps/scope.js").Scope} Scope
 * @typedef {Object} Name each part begins with the one before it
 * @property {string} question the last message of the user, and how far the work on it has come
 * @property {string} shape the request without the words that have a digit, such as times and ids
 * @property {string} exact the whole request. This is the name of the step
 * @typedef {{ name: string, number: number, began: number, ended: number }} Recorded a call of an earlier host, with the places of its records
 */

/** How long the first changed request of a scope leaves a stored answer to a parallel call that fits it better. */
const patienceMs = 500;
/** The same for later ones. */
const momentMs = 5;

/** A word with a digit, or a UUID, whose parts need not have one. */
const variable = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-z]+/gi;

/** @param {unknown[]} parts */
const short = async (...parts) => (await digest(JSON.stringify(parts))).slice(0, 8);

/** @param {import("./request.js").ModelRequest} request @returns {Promise<Name>} */
export async function nameOf({ format, url, body, text, streams }) {
  const inputs = format.inputsOf(body), asked = inputs.findLastIndex((input) => "asks" in input);
  const question = `model:${await short(format.name, streams, inputs[asked], inputs.length - 1 - asked, body.previous_response_id ?? body.thread?.previous_message_id)}:`;
  const shape = `${question}${await short(url.pathname, body.model, text.replace(variable, (word) => (/\d/.test(word) ? "" : word)))}:`;
  return { question, shape, exact: shape + (await short(url.host, text)) };
}

/** @type {WeakMap<Scope, Names>} */
const scopes = new WeakMap();

/** namesIn returns the names of a scope that is ready. @param {Scope} scope */
export function namesIn(scope) {
  const names = scopes.get(scope) ?? new Names(scope);
  scopes.set(scope, names);
  return names;
}

/** Names decides which recorded call of a scope a request is. If it cannot tell, the run diverges. */
class Names {
  #scope;
  /** @type {Recorded[]} */
  #recorded;
  /** The names that a changed request has taken. @type {Set<string>} */
  #taken = new Set();
  /** For each question, the shape of the request that has got the answer to one with other words. @type {Map<string, string>} */
  #reworded = new Map();
  /** @type {Set<Name>} */
  #undecided = new Set();
  /** @type {Promise<void> | undefined} */
  #patience;
  #hasChanged = false;

  /** @param {Scope} scope */
  constructor(scope) {
    this.#scope = scope;
    /** @type {Map<string, Recorded>} */
    const calls = new Map();
    for (const [place, { begin, step }] of scope.past.records.entries()) {
      const numbered = step ?? begin ?? "";
      const [, name, number] = (numbered.startsWith(scope.prefix) && /^(model(?::[0-9a-f]{8}){3})#(\d+)$/.exec(numbered.slice(scope.prefix.length))) || [];
      if (!name) continue;
      const call = calls.get(numbered) ?? { name, number: Number(number), began: place, ended: Infinity };
      calls.set(numbered, step === undefined ? call : { ...call, ended: place });
    }
    this.#recorded = [...calls.values()];
  }

  /**
   * start calls a function with the name of the step for a request. The function must call that step at once.
   * @template T
   * @param {Name} own
   * @param {(name: string) => Promise<T>} step
   */
  async start(own, step) {
    if (this.#open(own.exact).length > 0) return step(own.exact);
    if (this.#taken.has(own.exact)) throw this.#diverge(own);
    if (this.#open(own.question).length === 0) return step(this.#closestTo(own));

    this.#undecided.add(own);
    await (this.#hasChanged ? pause(momentMs) : (this.#patience ??= pause(patienceMs).then(() => void (this.#patience = undefined))));
    if (this.#open(own.shape).length === 0) await pause(2 * momentMs);
    this.#undecided.delete(own);
    return step(this.#closestTo(own));
  }

  /** @param {Name} own */
  #closestTo(own) {
    const likeness = this.#open(own.shape).length > 0 ? own.shape : own.question;
    // Only their order could tell two such requests apart, and timers can reverse that.
    if (likeness === own.question && (this.#reworded.get(own.question) ?? own.shape) !== own.shape) throw this.#diverge(own);
    const [first, ...others] = this.#open(likeness);
    if (!first) return own.exact;
    // A call without an outcome is sent again, so it gives nobody a wrong answer.
    const wasParallel = others.some(({ name, began, ended }) => name !== first.name && began < first.ended && Math.min(ended, first.ended) < Infinity);
    const isParallel = first.ended < Infinity && [...this.#undecided].some(({ exact }) => exact !== own.exact && exact.startsWith(likeness));
    if (wasParallel || isParallel) throw this.#diverge(own);
    if (first.ended < Infinity) this.#taken.add(first.name);
    if (first.ended < Infinity && likeness === own.question) this.#reworded.set(own.question, own.shape);
    this.#hasChanged = true;
    return first.name;
  }

  /** open returns the recorded calls that this host has not made yet, and whose names begin like this. @param {string} start */
  #open(start) {
    return this.#recorded.filter(({ name, number }) => name.startsWith(start) && number > this.#scope.countOf(name));
  }

  /** @param {Name} own */
  #diverge(own) {
    const error = new RunlogError("steps_diverged", `Several calls of a model have the same last user message, and their requests have changed since an earlier host sent them. ` +
      `This host cannot tell which answer belongs to ${this.#scope.prefix}${own.exact}. Put each call or branch into a step with its own name.`);
    let root = this.#scope;
    while (root.outer) root = root.outer.parent;
    root.crash(error);
    return error;
  }
}
