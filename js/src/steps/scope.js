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

/**
 * @typedef {Object} Outer the step whose function is a scope
 * @property {Scope} parent
 * @property {string} name the numbered name
 * @property {import("./past.js").Past} past
 * @property {Origin} [origin] if it is a tool that continues one of an earlier run, or is inside such a tool
 * @property {import("./context.js").Watch} [watch]
 * @typedef {{ runId: string, name: string }} Origin where a step first began. Its key comes from there
 * @typedef {Object} Options of a step
 * @property {boolean} [repeat]
 * @property {boolean} [doubtful] the caller may be inside another step
 * @property {import("./context.js").Watch} [watch]
 */

/** Scope is the agent, or the function of one step. It numbers the names of the steps directly inside it. */
export class Scope {
  #steps;
  #entered = performance.now();
  /** @type {import("./order.js").Order | undefined} */
  #order;
  /** @type {Map<string, number>} */
  #counts = new Map();
  /** Names that may have been used inside a step, although this scope has counted them. @type {Set<string>} */
  #doubtful = new Set();
  /** The answers of `changed`. @type {Map<string, Promise<boolean>>} */
  #changes = new Map();
  /** What was noted in this scope. A new host skips a finished step, so its record keeps them. @type {Note[]} */
  notes = [];

  /**
   * @param {Steps} steps
   * @param {Outer} [outer]
   */
  constructor(steps, outer) {
    this.#steps = steps;
    this.outer = outer;
    /** What the names of the steps in this scope begin with. */
    this.prefix = outer ? `${outer.name}/` : "";
  }

  /** What earlier hosts have recorded. It is known when `ready` has resolved. */
  get past() {
    return this.outer?.past ?? this.#steps.past;
  }

  /** The order of the steps in this scope. It is known when `ready` has resolved. */
  get order() {
    return (this.#order ??= this.#steps.orderOf(this, this.#entered));
  }

  /** Whether this host or an earlier one has called a step in this scope. */
  get hasSteps() {
    return this.#counts.size > 0 || this.past.recordsIn(this.prefix).length > 0;
  }

  /** ready resolves when RUN_STARTED is in the log, and steps can begin. */
  ready() {
    return this.#steps.ready();
  }

  /**
   * @template T
   * @param {string} name
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Options & { streams?: boolean, pulled?: boolean, callId?: string, recall?: import("./record.js").Recall }} [options] `streams`: code
   * outside the step sees its progress. `pulled`: it waits for that code. `callId`: it is the tool of this call, but stores no result for it. `recall` is
   * called only on a later host
   * @returns {Promise<T>}
   */
  step(name, work, { repeat = true, doubtful, watch = this.outer?.watch, ...options } = {}) {
    return this.#steps.perform({ ...options, scope: this, name: this.#number(name, doubtful), doubtful, work, repeat, watch });
  }

  /**
   * tool is a step whose outcome is also the result of a call.
   * @template T
   * @param {string} callId
   * @param {(attempt: Attempt) => T | PromiseLike<T>} work
   * @param {Options & { metadata?: (value: unknown) => import("./events.js").Metadata | undefined }} [options]
   * @returns {Promise<T>}
   */
  tool(callId, work, { repeat = true, doubtful, watch = this.outer?.watch, metadata } = {}) {
    return this.#steps.perform({ scope: this, name: this.#number(`tool:${callId}`, doubtful), doubtful, work, repeat, watch, callId, call: { id: callId, metadata } });
  }

  /**
   * changed reports whether this scope takes the new path of a change in the code. It does not if an earlier host has gone on
   * without asking.
   * @param {string} change
   */
  changed(change) {
    const name = `${this.prefix}%changed:${escaped(change)}#1`;
    const decide = () => (this.past.attemptsOf(name) > 0 || !this.order.isBehind) && this.#steps.perform({ scope: this, name, work: () => true, repeat: true });
    const answer = this.#changes.get(name) ?? this.#steps.track(this.ready().then(decide));
    this.#changes.set(name, answer);
    return answer;
  }

  /**
   * restoreEarlier gives a context the changes of the tools that an earlier run has finished after an answer.
   * @param {import("./context.js").Context} context
   */
  restoreEarlier(context) {
    context.restoreEarlier(this.#steps.takeEarlierTools());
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
    this.outer?.parent.note(note);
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
   * forUsers returns the public `step`, `tool` and `changed`.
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
      changed: (name) => {
        if (typeof name !== "string" || name === "") throw new TypeError("changed: give a name");
        return this.changed(name);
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
    return `${this.prefix}${escaped(name)}#${count}`;
  }
}

/** escaped returns a name without the characters that structure the names in records. @param {string} name */
export const escaped = (name) => name.replace(/[%/#]/g, encodeURIComponent);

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
