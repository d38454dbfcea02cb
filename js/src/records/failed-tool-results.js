// The exception of a tool can quote a password, so readers get a fixed text as the result of its call. The original is
// in the step record directly after that result: as `error` if the step has failed, and otherwise as `toolError`. The
// node finds it there for the prompts of later turns.
import { resultEvent, timeoutCode, toolFailedText } from "../events.js";
import { StepInterrupted, unstoredCode } from "../steps/errors.js";
import { stepFailureOf } from "./failures.js";

/**
 * Returns the text that readers may get for the exception of a tool. They get runlog's own reasons, and the message of
 * a PublicError.
 * @param {unknown} error
 */
export function shownTextOf(error) {
  const { error: text = "", code, cause } = stepFailureOf(error);
  if (cause?.public) return cause.public.message;
  const isOwnReason = code === timeoutCode || code === unstoredCode || error instanceof StepInterrupted;
  return isOwnReason ? text : toolFailedText;
}

/**
 * Returns the result of a call whose tool has thrown.
 * @param {string} toolCallId
 * @param {unknown} error
 */
export const failedResultEvent = (toolCallId, error) => resultEvent(toolCallId, shownTextOf(error), { failed: true });
