// The errors that steps throw, and the texts that records keep of an exception.
import { sharedByCopies } from "../platform/process-state.js";

/**
 * The `code` of a step whose function has returned something that cannot be stored. It has had its effect, so it never
 * runs again.
 */
export const unstoredCode = "result_not_stored";

/**
 * Says that a step has no result. Its message, its cause and its code are the same on each host. All copies of the
 * package share the class, because an adapter of one copy can get the failure from the host of another.
 */
export const StepFailed = sharedByCopies(
  "StepFailed",
  class StepFailed extends Error {
    name = "StepFailed";

    /**
     * @param {string} [message]
     * @param {ErrorOptions & { code?: string, runId?: string }} [details]
     */
    constructor(message, { code, runId, ...options } = {}) {
      super(message, options);
      if (code !== undefined) this.code = code;
      if (runId !== undefined) this.runId = runId;
    }
  },
);
/** @typedef {InstanceType<typeof StepFailed>} StepFailed */

/** Says that a step that must not run again has lost its host, or has timed out. */
export const StepInterrupted = sharedByCopies(
  "StepInterrupted",
  class StepInterrupted extends StepFailed {
    name = "StepInterrupted";
  },
);

/**
 * For each failure, what the function of its step has thrown on this host.
 * @type {WeakMap<object, unknown>}
 */
const thrown = sharedByCopies("thrownInSteps", new WeakMap());

/**
 * Stores what the function of a failed step has thrown, for `thrownIn`, and returns the failure. The thrown value is
 * not a property of the failure, because the agent must see the same error on other hosts, which lack that value.
 * @param {StepFailed} failure
 * @param {unknown} error
 */
export function keepThrown(failure, error) {
  thrown.set(failure, error);
  return failure;
}

/**
 * Returns what an error wraps. For a step that has failed on this host, that is what its function has thrown.
 * @param {any} error
 */
export const thrownIn = (error) => (thrown.has(error) ? thrown.get(error) : error?.cause);

/** Ends a waiting step after the agent or the step that has called it has ended. User code never sees this error. */
export class Abandoned extends Error {}

/** The limit for the error text in the record of a step, so that the record always fits into an append. */
const maxChars = 100_000;

/**
 * Returns the text that a step record keeps of something that was thrown.
 * @param {unknown} error
 */
export function textOf(error) {
  if (error instanceof StepFailed) return error.message;
  try {
    const text = typeof error === "object" && !(error instanceof Error) ? JSON.stringify(error) : String(error);
    return text.slice(0, maxChars);
  } catch {
    return "unknown error";
  }
}

/** The default limit of `cut`, for the details of a failure. All stacks of one error together also have this limit. */
const maxBytes = 32 << 10;
/** The most errors of one chain of causes whose stacks are kept. */
const maxChainLength = 16;
const causedBy = "\nCaused by: ";

/**
 * Returns the beginning of a text, as valid UTF-8.
 * @param {string} text
 */
export function cut(text, limit = maxBytes) {
  const bytes = new Uint8Array(Math.min(3 * text.length, limit)); // a character has up to three bytes
  const { written } = new TextEncoder().encodeInto(text, bytes);
  return new TextDecoder().decode(bytes.subarray(0, written));
}

/**
 * Returns the message and the stack of one error, without its causes.
 * @param {any} error
 * @returns {string}
 */
function singleStackOf(error) {
  if (typeof error?.stack !== "string") return textOf(error);
  // In Firefox and Safari, a stack does not begin with the message.
  return error.stack.includes(error.message) ? error.stack : `${error}\n${error.stack}`;
}

/**
 * Returns the stack of an error and those of its causes. Other values have none.
 * @param {any} error
 */
export function stackOf(error) {
  /** @type {string[]} */
  const stacks = [];
  try {
    if (typeof error?.stack !== "string") return undefined;
    const chain = new Set([error]);
    // The set grows during the loop, and takes each cause only once. An AggregateError has its causes in `errors`.
    for (const link of chain) {
      stacks.push(singleStackOf(link));
      for (const cause of [thrownIn(link), ...(Array.isArray(link?.errors) ? link.errors : [])])
        if (cause !== undefined && chain.size < maxChainLength) chain.add(cause);
    }
  } catch {} // a getter has thrown
  // Each stack gets an equal share, so that a long message cannot push the causes out.
  const share = Math.floor(maxBytes / stacks.length) - causedBy.length;
  return stacks.map((stack) => cut(stack, share)).join(causedBy) || undefined;
}
