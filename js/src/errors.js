// The error class of this package, and helpers that handle errors by their code.

/** An error of the cluster or of this package. `code` says which one. `problem` is the body of a node's response. */
export class RunlogError extends Error {
  /**
   * @param {string} code
   * @param {string} message
   * @param {{ problem?: Record<string, any>, cause?: unknown }} [details]
   */
  constructor(code, message, { problem, cause } = {}) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = "RunlogError";
    this.code = code;
    /** @type {number | undefined} */
    this.status = problem?.status;
    this.problem = problem;
  }
}

/**
 * Reports whether an error is a RunlogError with one of these codes.
 * @param {unknown} error
 * @param {...string} codes
 * @returns {error is RunlogError}
 */
export function hasCode(error, ...codes) {
  return error instanceof RunlogError && codes.includes(error.code);
}

/**
 * Returns a function for `catch`. It turns the errors with these codes into a value, and rejects with all others.
 * @type {<T>(value: T, ...codes: string[]) => (error: unknown) => T | Promise<never>}
 */
export const fallback =
  (value, ...codes) =>
  (error) =>
    hasCode(error, ...codes) ? value : Promise.reject(error);
