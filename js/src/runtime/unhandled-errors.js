// Node.js ends the process on an unhandled rejection or an uncaught exception. So one careless agent would end all runs
// of its host. This file *contains* such errors: it finds their run by the async context, logs them, and keeps the
// process alive. A mark in that context identifies the run and its scope, which is the agent or one step.
//
// The async context can mislead, because a shared connection keeps the context of its first user. So the text of such
// an error goes only to the console, and never into a run.
import { RunlogError, hasCode } from "../errors.js";
import { StepFailed } from "../steps/errors.js";
import { currentMarks, scopeAt } from "./async-context.js";

const runtime = /** @type {any} */ (globalThis);
/**
 * The rejected promises that this module has handled. It also swallows their later `rejectionHandled` events.
 * @type {WeakSet<object>}
 */
const handledRejections = new WeakSet();
let installed = false;

/**
 * Keeps the errors of an agent from ending the process. All other errors take their usual way.
 *
 * It monkey-patches `process.emit`. A listener would turn off the default for all errors of the process. And the
 * program's own listeners would still get the error with which a host releases a run, and take it for a crash.
 * @param {import("./async-context.js").RunHandle} run
 */
export function containUnhandledErrors(run) {
  run.isContained = true;
  if (installed) return;
  installed = true;

  // Runtimes with the web's events, such as browsers.
  runtime.addEventListener?.("unhandledrejection", (/** @type {any} */ event) => {
    if (isPackageError(event.reason)) event.preventDefault();
  });
  const { process } = runtime;
  if (runtime.Bun) {
    process.on("unhandledRejection", onRejectionInBun);
    return;
  }
  // Node.js.
  const emit = process?.emit;
  if (typeof emit !== "function") return;
  Reflect.set(process, "emit", function (/** @type {unknown} */ name, /** @type {any[]} */ ...details) {
    const callListeners = () => emit.call(process, name, ...details);
    // Like `emit`, each branch returns whether the event was handled.
    if (name === "unhandledRejection") {
      const [error, promise] = details;
      return onRejection(error, promise, callListeners);
    }
    if (name === "rejectionHandled") {
      const [promise] = details;
      return handledRejections.has(promise) || callListeners();
    }
    if (name === "uncaughtException") {
      const [error, origin] = details;
      // Node.js can also raise an unhandled rejection as an uncaught exception.
      if (origin === "unhandledRejection") return isPackageError(error) || callListeners();
      return onException(error, callListeners);
    }
    return callListeners();
  });
}

/** Returns the mark of the innermost current run whose errors are contained. */
const containedMark = () => currentMarks().findLast(({ run }) => run.isContained);

/**
 * Reports whether an error is a failed step, or the reason why this package has stopped some work. Such an error needs
 * no handler, because the log or the outcome of the run has it.
 * @param {unknown} error
 */
function isPackageError(error) {
  const mark = containedMark();
  const scope = scopeAt(mark);
  return (
    hasCode(error, "released", "cancelled") ||
    (mark !== undefined && error instanceof StepFailed) ||
    (scope?.isStopped === true && error === scope.stopReason)
  );
}

/**
 * Logs an unhandled rejection, and reports whether it is handled. The run goes on, because the agent may still await
 * the promise.
 * @param {unknown} error
 * @param {object} promise
 * @param {() => boolean} callListeners calls the listeners of the program, and reports whether it has any
 */
function onRejection(error, promise, callListeners) {
  if (!isPackageError(error)) {
    if (callListeners()) return true;
    const mark = containedMark();
    if (!mark) return false;
    console.error(
      `runlog: nobody awaits a promise that has failed in the async context of ${scopeAt(mark) ?? `run ${mark.run.runId}`}:`,
      error,
    );
  }
  handledRejections.add(promise);
  return true;
}

/**
 * The fallback for Bun, which calls no `process.emit`, and does not tell which code a promise comes from. It ignores
 * the errors of this package. It rethrows other errors, unless the program has its own listener.
 * @param {unknown} error
 */
function onRejectionInBun(error) {
  // The count is 1 if this function is the only listener.
  if (!isPackageError(error) && runtime.process.listenerCount("unhandledRejection") === 1) throw error;
}

/**
 * Fails the step or the agent whose callback has thrown, and reports whether the exception is handled.
 * @param {unknown} error
 * @param {() => boolean} callListeners
 */
function onException(error, callListeners) {
  const mark = containedMark();
  const scope = scopeAt(mark);
  // The callback has only rethrown the reason why this package has stopped its scope.
  if (scope?.isStopped && error === scope.stopReason) return true;
  if (callListeners()) return true;
  if (!mark) return false;
  console.error(`runlog: a callback has thrown in the async context of ${scope ?? `run ${mark.run.runId}`}:`, error);
  scope?.crash(
    new RunlogError("callback_failed", "A callback has thrown an exception. The console of the host shows it."),
  );
  return true;
}
