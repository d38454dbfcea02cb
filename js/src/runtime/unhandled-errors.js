// Errors of agents that nobody handles. Node.js would end the process for each of them, and with it all other runs.
// The async context of an error can mislead, because a shared connection keeps the context of its first user. So the
// text of such an error goes only to the console, and never into a run.
import { RunlogError, hasCode } from "../errors.js";
import { StepFailed } from "../steps/errors.js";
import { currentMarks, scopeAt } from "./async-context.js";

const runtime = /** @type {any} */ (globalThis);
/**
 * The promises that the runtime has reported to this module alone.
 * @type {WeakSet<object>}
 */
const hidden = new WeakSet();
let installed = false;

/**
 * Keeps the errors of an agent from ending the process. All other errors take their usual way.
 *
 * It wraps `process.emit`, because a listener would do too much and too little: it would turn off the default for all
 * errors, and the program's own listeners would still take a release for a crash.
 * @param {import("./async-context.js").RunHandle} run
 */
export function containUnhandledErrors(run) {
  run.isContained = true;
  if (installed) return;
  installed = true;
  runtime.addEventListener?.("unhandledrejection", (/** @type {any} */ event) => {
    if (isPackageError(event.reason)) event.preventDefault();
  });
  const { process } = runtime;
  if (runtime.Bun) {
    process.on("unhandledRejection", onRejectionInBun);
    return;
  }
  const emit = process?.emit;
  if (typeof emit !== "function") return;
  Reflect.set(process, "emit", function (/** @type {unknown} */ name, /** @type {any[]} */ ...details) {
    const callListeners = () => emit.call(process, name, ...details);
    const [error, origin] = details;
    if (name === "unhandledRejection") return onRejection(error, origin, callListeners);
    if (name === "rejectionHandled") return hidden.has(error) || callListeners();
    if (name !== "uncaughtException") return callListeners();
    return origin === "unhandledRejection"
      ? isPackageError(error) || callListeners()
      : onException(error, callListeners);
  });
}

const containedMark = () => currentMarks().findLast(({ run }) => run.isContained);

/**
 * Reports whether this package has made an error. It needs no handler, because the log or the outcome of the run has
 * it.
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
  hidden.add(promise);
  return true;
}

/**
 * A listener, because Bun calls no `process.emit`. It does not tell from which code a promise stems, either.
 * @param {unknown} error
 */
function onRejectionInBun(error) {
  if (!isPackageError(error) && runtime.process.listenerCount("unhandledRejection") === 1) throw error;
}

/**
 * Handles an exception from a callback. It fails the step or the agent from which the callback stems.
 * @param {unknown} error
 * @param {() => boolean} callListeners
 */
function onException(error, callListeners) {
  const mark = containedMark();
  const scope = scopeAt(mark);
  if (scope?.isStopped && error === scope.stopReason) return true;
  if (callListeners()) return true;
  if (!mark) return false;
  console.error(`runlog: a callback has thrown in the async context of ${scope ?? `run ${mark.run.runId}`}:`, error);
  scope?.crash(
    new RunlogError("callback_failed", "A callback has thrown an exception. The console of the host shows it."),
  );
  return true;
}
