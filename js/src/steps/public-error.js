// Readers of a run do not get the text of an exception, because it can be private. An agent throws a PublicError to
// give them a code and a message.
import { optionError } from "../options/value-checks.js";

/**
 * The property of an error that has its public `code` and `message`. It is checked instead of `instanceof`, because a
 * bundler can make several copies of this package.
 */
export const publicText = Symbol.for("runlog.publicText");

/** An error whose message and code the readers of the run get. index.d.ts describes it. */
export class PublicError extends Error {
  name = "PublicError";

  /**
   * @param {string} code
   * @param {string} message
   * @param {ErrorOptions} [options]
   */
  constructor(code, message, options) {
    if (typeof code !== "string" || code === "")
      throw optionError("the code of a PublicError", 'a string such as "chat_too_long"', code);
    if (typeof message !== "string" || message === "")
      throw optionError("the message of a PublicError", "a text for the user", message);
    super(message, options);
    this.code = code;
    // Keep a copy, because a library can add private details to `message` later.
    Object.defineProperty(this, publicText, { value: { code, message } });
  }
}
