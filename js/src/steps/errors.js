/** StepFailed says that the function of a step has thrown. Its message is the same on each host. */
export class StepFailed extends Error {
  name = "StepFailed";
}

/** StepInterrupted says that a host was lost in a step that must not run again. */
export class StepInterrupted extends StepFailed {
  name = "StepInterrupted";
}

/** Abandoned ends a step that nobody waits for, because its scope has ended. The caller of the step never sees it. */
export class Abandoned extends Error {}

/** The text of an error is cut here, so that its record always fits into an append. */
const maxChars = 100_000;

/**
 * textOf returns the text that a step record keeps of something that was thrown.
 * @param {unknown} error
 */
export function textOf(error) {
  if (error instanceof StepFailed) return error.message;
  try {
    return (typeof error === "object" && !(error instanceof Error) ? JSON.stringify(error) : String(error)).slice(0, maxChars);
  } catch {
    return "unknown error";
  }
}
