import { StepInterrupted } from "./errors.js";

/**
 * @typedef {import("./steps.js").Steps} Steps
 * @typedef {import("./attempt.js").Attempt} Attempt
 * @typedef {import("./ending.js").Note} Note
 * @typedef {Map<Steps, Scope>} Current the step that runs, for each run
 */

/** The member of an agent's context that has its steps. */
export const stepsMember = Symbol.for("@runlog/client/1/steps");

/**
 * scopeOf returns the scope of the caller: the step that it runs in, or the run. From then on the agent uses steps.
 * @param {any} run the context of `record` or `serve`
 * @returns {Scope}
 */
export function scopeOf(run) {
  if (!run?.[stepsMember]) throw new TypeError("the first argument must be the context that `record` or `serve` gives to the agent");
  return run[stepsMember].scope();
}

const runtime = /** @type {any} */ (globalThis);
const AsyncLocalStorage = runtime.AsyncLocalStorage ?? runtime.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage;

/** Whether the runtime knows the current step also after an `await`. Browsers do not. */
export const followsAwait = AsyncLocalStorage !== undefined;

/** @type {{ getStore(): Current | undefined, run<T>(store: Current, work: () => T): T }} */
const storage = followsAwait ? new AsyncLocalStorage() : synchronousStorage();

function synchronousStorage() {
  /** @type {Current | undefined} */
  let current;
  return {
    getStore: () => current,
    run(/** @type {Current} */ store, /** @type {() => any} */ work) {
      const before = current;
      current = store;
      try {
        return work();
      } finally {
        current = before;
      }
    },
  };
}

/** @param {Steps} steps */
export const currentScope = (steps) => storage.getStore()?.get(steps);

/** Scope numbers the names of the steps of a run, or of the steps inside one step. */
export class Scope {
  #steps;
  #prefix;
  #parent;
  /** @type {Map<string, number>} */
  #counts = new Map();
  /** Names that may have been used inside a step, although this scope has counted them. @type {Set<string>} */
  #doubtful = new Set();
  /** What was noted in this scope. A new host skips a finished step, so its record keeps them. @type {Note[]} */
  notes = [];

  /**
   * @param {Steps} steps
   * @param {Scope} [parent]
   * @param {string} [name] the numbered name of the step
   */
  constructor(steps, parent, name) {
    this.#steps = steps;
    this.#parent = parent;
    this.#prefix = name === undefined ? "" : `${name}/`;
  }

  /** ready resolves when RUN_STARTED is in the log, and steps can begin. */
  ready() {
    return this.#steps.ready();
  }

  /**
   * @template T
   * @param {string} name
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {{ repeat?: boolean, doubtful?: boolean, recall?: import("./record.js").Recall }} [options] `doubtful`: the caller
   * may be inside another step. `recall` is called only on a later host
   * @returns {Promise<T>}
   */
  step(name, work, { repeat = true, doubtful, recall } = {}) {
    return this.#steps.perform({ scope: this, name: this.#number(name, doubtful), work, repeat, recall });
  }

  /**
   * tool is a step whose outcome is also the result of a call.
   * @template T
   * @param {string} callId
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {{ repeat?: boolean, doubtful?: boolean, metadata?: (value: unknown) => import("./events.js").Metadata | undefined }} [options]
   * @returns {Promise<T>}
   */
  tool(callId, work, { repeat = true, doubtful, metadata } = {}) {
    return this.#steps.perform({ scope: this, name: this.#number(`tool:${callId}`, doubtful), work, repeat, call: { id: callId, metadata } });
  }

  /**
   * stream writes an event soon, without a step. The caller must know that no earlier host has written it.
   * @param {unknown} event
   */
  stream(event) {
    this.#steps.stream(event);
  }

  /**
   * note adds something to the end of the run.
   * @param {Note} note
   */
  note(note) {
    this.notes.push(note);
    this.#parent?.note(note);
  }

  /**
   * enter calls a function with this scope as the current one.
   * @template T
   * @param {() => T} work
   */
  enter(work) {
    return storage.run(new Map(storage.getStore()).set(this.#steps, this), work);
  }

  /**
   * forUsers returns the public `step` and `tool`.
   * @param {boolean} [doubtful]
   * @returns {import("../../index.js").StepRunner}
   */
  forUsers(doubtful) {
    return {
      step: (name, fn, options) => this.step(name, checked("step", "a name", name, fn), { repeat: repeatOf(options), doubtful }),
      tool: (callId, fn, options) => {
        const result = this.tool(callId, checked("tool", "the id of a call", callId, fn), { repeat: repeatOf(options), doubtful })
          .catch((error) => (error instanceof StepInterrupted ? error.message : Promise.reject(error)));
        result.catch(() => {}); // the log has the failure of a tool that nobody awaits
        return result;
      },
    };
  }

  /**
   * @param {string} name
   * @param {boolean | undefined} doubtful
   */
  #number(name, doubtful) {
    const count = (this.#counts.get(name) ?? 0) + 1;
    if (doubtful) this.#doubtful.add(name);
    if (count > 1 && this.#doubtful.has(name)) {
      throw new TypeError(`this runtime cannot tell whether the step ${name} is inside another step. Give it a name that is used once, or call \`step.step\` of the outer step`);
    }
    this.#counts.set(name, count);
    return `${this.#prefix}${name.replace(/[%/#]/g, encodeURIComponent)}#${count}`;
  }
}

/**
 * @param {string} method
 * @param {string} what
 * @param {unknown} name
 * @param {unknown} fn
 * @returns {(attempt: Attempt) => any}
 */
function checked(method, what, name, fn) {
  if (typeof name !== "string" || name === "" || typeof fn !== "function") throw new TypeError(`${method}: give ${what} and a function`);
  if (/GeneratorFunction/.test(Object.prototype.toString.call(fn))) throw new TypeError(`${method}: a generator function would never run. Use \`step.text\` and \`step.emit\` instead of \`yield\``);
  return (attempt) => fn(attempt.step);
}

/** @param {{ repeat?: unknown } | undefined} options */
function repeatOf(options) {
  const repeat = options?.repeat ?? true;
  if (typeof repeat !== "boolean" || typeof (options ?? {}) !== "object") throw new TypeError("the options of a step must be { repeat: true } or { repeat: false }");
  return repeat;
}
