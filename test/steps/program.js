// Agents as data. Each host in ./hosts has an interpreter for these instructions.

/**
 * @typedef {Instruction[]} Program
 * @typedef {Step | Quick | Pause | Sleep | Parallel | Race | Changed | Ignore | Try | Wait | Return | Fail | Native |
 *   Spent | { op: "history" | "prompt" | "inputs" | "approved" }} Instruction
 *
 * @typedef {object} Step Its function gets a new word from the test, performs `inner`, waits at its gate and returns
 *   the word.
 * It throws the word if the test opens the gate with "fail".
 * @property {"step" | "tool"} op
 * @property {string} label names the instruction and its gate. No other instruction of the program has it
 * @property {string} name of the step, or the id of the tool's call
 * @property {Program} [inner]
 * @property {boolean} [once] `repeat: false`
 * @property {boolean} [fails] throws the word
 * @property {string} [code] what it throws is a `Refusal` with this code and the status 402
 * @property {string} [public] what it throws is a PublicError with this code
 * @property {boolean} [panics] instead of throwing an error, it panics in Go, exits in Python, and throws a text in
 *   JavaScript
 * @property {{ attempts: number, delayMs: number, unless?: string }} [retry] `when` is false for the code `unless`
 * @property {number} [timeoutMs]
 * @property {boolean} [deaf] ignores its signal, and notes its label when it has passed its gate
 * @property {number} [retryAfterMs] of what it throws
 * @property {boolean} [json] returns `{ word }`
 * @property {boolean} [speaks] streams the word before its gate, and a full stop after it
 * @property {boolean} [thinks] streams the word as reasoning. Python has no method for that
 * @property {number[]} [progress] before it speaks, it reports a text of each of these lengths as `data-progress`
 * @property {string[]} [calls] the ids of the tool calls that it makes
 * @property {boolean} [asks] interrupts the run with the word
 * @property {"write"} [needs] of its interrupt
 * @property {"approval"} [expects] of its interrupt
 * @property {number} [expiresMs] of its interrupt
 * @property {boolean} [uncaught] the caller throws the step's failure on
 * @property {number} [tokens] each attempt reports a call of the model "m" of "p": these input tokens, 2 cached, and 1
 *   of output
 *
 * @typedef {{ op: "quick", label: string, name: string, once?: boolean, bytes?: number }} Quick a step that returns its
 *   label or so many bytes at once
 * @typedef {{ op: "usage", label: string, name: string }} Spent
 * @typedef {{ op: "pause", label: string }} Pause
 * @typedef {{ op: "sleep", ms: number }} Sleep
 * @typedef {{ op: "parallel", branches: Program[], eager?: boolean, cancels?: boolean }} Parallel
 * @typedef {{ op: "race", label: string, branches: Program[], cancels: boolean, stored?: boolean }} Race
 * @typedef {{ op: "changed", label: string, name: string, branches: [Program, Program] }} Changed
 * @typedef {{ op: "ignore", inner: Program }} Ignore
 * @typedef {{ op: "try", inner: Program, catch: Program, rethrows?: boolean, wraps?: boolean, public?: string }} Try
 *   `public` wraps in a PublicError
 * @typedef {{ op: "return", value?: unknown, bytes?: number }} Return what the agent returns after its program
 * @typedef {{ op: "fail", panics?: boolean, public?: string }} Fail
 * @typedef {{ op: "native", name: string }} Native
 *
 * @typedef {{ label: string, name: string, uncaught?: boolean } & (Nap | Inbox | Call | Defer)} Wait
 * @typedef {{ op: "nap", ms?: number, until?: number }} Nap `run.sleep`, with a duration or a date
 * @typedef {{ op: "inbox", waitMs?: number }} Inbox
 * @typedef {{ op: "call", input: Record<string, unknown> } & CallOptions} Call
 * @typedef {{ op: "defer", input: Record<string, unknown> } & DeferOptions} Defer
 * @typedef {{ agent?: string, limit?: { key: string, max: number } }} ChildOptions
 * @typedef {ChildOptions & { timeoutMs?: number }} CallOptions
 * @typedef {ChildOptions & { on?: string[] }} DeferOptions
 */

/** @type {(label: string, options?: Partial<Step>) => Step} */
export const step = (label, options) => ({ op: "step", label, name: label, ...options });

/** @type {(label: string, options?: Partial<Step>) => Step} */
export const tool = (label, options) => ({ op: "tool", label, name: label, ...options });

/**
 * A step with the name "model" and live text.
 * @type {(label: string, ...calls: string[]) => Step}
 */
export const model = (label, ...calls) => step(label, { name: "model", speaks: true, calls });

/** @type {(label: string, options?: Partial<Quick>) => Quick} */
export const quick = (label, options) => ({ op: "quick", label, name: label, ...options });

/**
 * `run.usage`.
 * @type {(label: string) => Spent}
 */
export const spent = (label) => ({ op: "usage", label, name: label });

/**
 * A gate outside steps.
 * @type {(label: string) => Pause}
 */
export const pause = (label) => ({ op: "pause", label });

/**
 * A timer outside steps.
 * @type {(ms: number) => Sleep}
 */
export const sleep = (ms) => ({ op: "sleep", ms });

/** @type {(label: string, time: number | Date) => Wait} */
export const nap = (label, time) => ({
  op: "nap",
  label,
  name: label,
  ...(time instanceof Date ? { until: time.getTime() } : { ms: time }),
});

/** @type {(label: string, waitMs?: number) => Wait} */
export const inbox = (label, waitMs) => ({ op: "inbox", label, name: label, waitMs });

/** @type {(label: string, child: { input: Record<string, unknown> }, options?: CallOptions) => Wait} */
export const call = (label, { input }, options) => ({ op: "call", label, name: label, input, ...options });

/** @type {(label: string, child: { input: Record<string, unknown> }, options?: DeferOptions) => Wait} */
export const defer = (label, { input }, options) => ({ op: "defer", label, name: label, input, ...options });

/** @type {<T extends Step | Wait>(it: T) => T} */
export const uncaught = (it) => ({ ...it, uncaught: true });

/** @type {(value: unknown) => Return} */
export const returns = (value) => ({ op: "return", value });

/**
 * Waits for all branches, and then throws the first of their failures.
 * @type {(...branches: Program[]) => Parallel}
 */
export const parallel = (...branches) => ({ op: "parallel", branches });

/**
 * Throws at the first failure, while the other branches go on, as `Promise.all` does.
 * @type {typeof parallel}
 */
export const eager = (...branches) => ({ ...parallel(...branches), eager: true });

/**
 * Cancels the other branches at the first failure, as a `TaskGroup` or an errgroup does. JavaScript cannot cancel.
 * @type {typeof parallel}
 */
export const group = (...branches) => ({ ...eager(...branches), cancels: true });

/**
 * Starts the first instruction of each branch, and goes on with the branch whose instruction ends first.
 * @type {(label: string, ...branches: Program[]) => Race}
 */
export const race = (label, ...branches) => ({ op: "race", label, branches, cancels: false });

/**
 * A race that cancels its losers, as `asyncio.wait_for` does. JavaScript cancels only inboxes, and Go only waits.
 * @type {typeof race}
 */
export const timeout = (label, ...branches) => ({ ...race(label, ...branches), cancels: true });

/**
 * Python's `run.race`. The other languages have no such call.
 * @type {typeof race}
 */
export const storedRace = (label, ...branches) => ({ ...race(label, ...branches), stored: true });

/** @type {(label: string, now: Program, before: Program, name?: string) => Changed} */
export const changed = (label, now, before, name = label) => ({ op: "changed", label, name, branches: [now, before] });

/**
 * Catches every error.
 * @type {(...inner: Program) => Ignore}
 */
export const ignore = (...inner) => ({ op: "ignore", inner });

/**
 * If a step of `inner` fails, it performs `undo` and throws that failure on.
 * @type {(inner: Program, undo: Program) => Try}
 */
export const compensate = (inner, undo) => ({ op: "try", inner, catch: undo, rethrows: true });

/**
 * Calls a program that each host has in its own language: see endings/habits.js.
 * @type {(name: string) => Native}
 */
export const native = (name) => ({ op: "native", name });

/**
 * Reports the conversation that the agent gets.
 * @type {Instruction}
 */
export const history = { op: "history" };

/**
 * The same in the format of OpenAI.
 * @type {Instruction}
 */
export const prompt = { op: "prompt" };

/**
 * Reports the input and the first input. That is null if it is not known.
 * @type {Instruction}
 */
export const inputs = { op: "inputs" };

/**
 * Makes the agent throw.
 * @type {Fail}
 */
export const fail = { op: "fail" };

/**
 * Lists all instructions, each after those inside it.
 * @param {Program} program
 * @returns {Instruction[]}
 */
export const instructionsOf = (program) =>
  program.flatMap((it) => [
    ...instructionsOf("branches" in it ? it.branches.flat() : "inner" in it ? (it.inner ?? []) : []),
    ...instructionsOf("catch" in it ? it.catch : []),
    it,
  ]);

/** @param {Program} program */
export const stepsOf = (program) =>
  instructionsOf(program)
    .filter((it) => it.op === "step" || it.op === "tool")
    .map((it) => /** @type {Step} */ (it));

/**
 * Returns the labels of the gates, in an order in which they can be opened.
 * @param {Program} program
 */
export const gatesOf = (program) =>
  instructionsOf(program).flatMap((it) =>
    it.op === "step" || it.op === "tool" || it.op === "pause" ? [it.label] : [],
  );

/**
 * Tells the `toolCall` of each interrupt of the history that has one.
 * @type {Instruction}
 */
export const approved = { op: "approved" };
