/** A refusal of runlog or of this package. `code` says which one. */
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
 * Returns a function for `catch`. It gives a value in place of the errors with these codes.
 * @type {<T>(value: T, ...codes: string[]) => (error: unknown) => T | Promise<never>}
 */
export const fallback =
  (value, ...codes) =>
  (error) =>
    hasCode(error, ...codes) ? value : Promise.reject(error);
