// Errors of agents that nobody handles. Node.js would end the process for each of them, and with it all other runs.
import { hasCode } from "../error.js";
import { StepFailed } from "./errors.js";
import { innermostScope } from "./scope.js";

const runtime = /** @type {any} */ (globalThis);
/** The promises that the runtime has reported to this module alone. @type {WeakSet<object>} */
const hidden = new WeakSet();
let installed = false;

/**
 * containStrays keeps the errors of agents from ending the process. All other errors take their usual way.
 *
 * It wraps `process.emit`, because a listener would do too much and too little: it would turn off the default for all errors,
 * and the program's own listeners would still take a release for a crash.
 */
export function containStrays() {
  if (installed) return;
  installed = true;
  runtime.addEventListener?.("unhandledrejection", (/** @type {any} */ event) => isExpected(event.reason) && event.preventDefault());
  const { process } = runtime;
  if (runtime.Bun) return void process.on("unhandledRejection", onRejectionInBun);
  const emit = process?.emit;
  if (typeof emit !== "function") return;
  Reflect.set(process, "emit", function (/** @type {unknown} */ name, /** @type {any[]} */ ...details) {
    const tell = () => emit.call(process, name, ...details);
    const [error, origin] = details;
    if (name === "unhandledRejection") return onRejection(error, origin, tell);
    if (name === "rejectionHandled") return hidden.has(error) || tell();
    if (name !== "uncaughtException") return tell();
    return origin === "unhandledRejection" ? isExpected(error) || tell() : onException(error, tell);
  });
}

/**
 * isExpected reports whether an error needs no handler, because the log or the outcome of the run has it.
 * @param {unknown} error
 */
function isExpected(error) {
  const scope = innermostScope();
  return hasCode(error, "released", "cancelled") || (scope !== undefined && (scope.isStopped || error instanceof StepFailed));
}

/**
 * onRejection fails nothing, because the agent may still await the promise.
 * @param {unknown} error
 * @param {object} promise
 * @param {() => boolean} tell calls the listeners of the program, and reports whether it has any
 */
function onRejection(error, promise, tell) {
  if (!isExpected(error)) {
    if (tell()) return true;
    const scope = innermostScope();
    if (!scope) return false;
    console.error(`runlog: nobody awaits a promise of ${scope} that has failed:`, error);
  }
  hidden.add(promise);
  return true;
}

/**
 * onRejectionInBun is a listener, because Bun calls no `process.emit`. It does not tell from which code a promise stems, either.
 * @param {unknown} error
 */
function onRejectionInBun(error) {
  if (!isExpected(error) && runtime.process.listenerCount("unhandledRejection") === 1) throw error;
}

/**
 * onException fails the step or the agent from which a callback stems that has thrown.
 * @param {unknown} error
 * @param {() => boolean} tell
 */
function onException(error, tell) {
  const scope = innermostScope();
  if (scope?.isStopped && error === scope.stopReason) return true;
  if (tell()) return true;
  if (!scope) return false;
  console.error(`runlog: a callback of ${scope} has thrown:`, error);
  scope.crash(error);
  return true;
}
