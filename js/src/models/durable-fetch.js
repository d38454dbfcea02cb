// The durable fetch is a `fetch` that a program gives to the library of a model provider. It turns each request to a
// model into a step of the current run, so a new host gets the stored reply. All other requests pass through.
//
// This file decides which requests become steps. model-call.js performs the step. A misuse is reported as an HTTP 400
// response, because libraries take an exception for a network error, and retry.
//
// Terms:
//   - A *scope* is the agent, or the function of one step. Only the scope of a step has an `outer` one.
//   - A *mark* identifies a run and a scope in the async context. From it, a request learns its run.
//   - The library p-queue starts a job in the async context of the previous job, which can belong to another run.
//     `patchQueues` corrects that. A fetch from `fetchFor` knows its run, and does not need it.
import { flagOf, optionError } from "../options/value-checks.js";
import { checkOptions } from "../options/option-checks.js";
import { turn } from "../platform/timers.js";
import { followsAwait, isBound } from "../runtime/async-context.js";
import { beforeAgents } from "../runtime/running-agent-registry.js";
import { stepOptionsOf } from "../steps/argument-checks.js";
import { warnOnce } from "../warnings.js";
import { isPlainPoll, isUnfinished, readRetrieval } from "./background-responses.js";
import { bindToMarks, callerOf, endedText, marksOf, warnIfUnbound } from "./run-binding.js";
import { usageErrorResponse, runEndedResponse } from "./failure-reporting.js";
import { ModelCall } from "./model-call.js";
import { patchQueues } from "./p-queue-patch.js";
import { addressOf, readRequest } from "./request-recognition.js";
import { withoutStaleThinking } from "./stale-thinking.js";
import { fetchUseOf } from "./unused-fetch-warning.js";
/** @import { Caller } from "./run-binding.js" */

const defaultRetry = { attempts: 5, delayMs: 500 };

/**
 * A flag in the `init` of a request that a durable fetch has handled. If a program makes a durable fetch the global
 * one, the request comes back here when it is sent. The flag prevents an endless recursion.
 */
const alreadyHandled = Symbol("passed");
const originalFetch = globalThis.fetch;

/**
 * Returns a durable fetch that is bound to a run or a step, whatever the async context says.
 * @type {typeof import("../../models.js").fetchFor}
 */
export function fetchFor(owner, options) {
  const marks = marksOf("the first argument of fetchFor", owner);
  const durable = bindToMarks(marks, buildFetch("fetchFor", options));
  // A mark refers to the run's steps weakly, so they can be gone.
  const steps = marks[0]?.run.steps.deref();
  if (steps) fetchUseOf(steps); // from now on, the run warns if it ends without a model request
  return durable;
}

/**
 * Returns a durable fetch that takes its run from the async context.
 * @type {typeof import("../../models.js").createDurableFetch}
 */
export function createDurableFetch(options) {
  beforeAgents.add(patchQueues);
  return buildFetch("createDurableFetch", options);
}

/**
 * Checks the options, and builds the fetch.
 * @type {(functionName: "fetchFor" | "createDurableFetch", options?: import("../../models.js").DurableFetchOptions) =>
 *   import("../../models.js").Fetch}
 */
function buildFetch(functionName, options) {
  const { customFetch, settings } = readOptions(functionName, options);
  return async (input, given) => {
    if (given && alreadyHandled in given) return (customFetch ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) =>
      (customFetch ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [alreadyHandled]: true }));
    warnIfNoAsyncContext();

    // Outside a running agent, nothing can be stored.
    const caller = callerOf();
    if (caller === "ended") return respondAfterEnd(input, given, send);
    if (addressOf(input).format) checkUse(caller);
    if (!caller || isInAdapterStep(caller)) return send(given);

    // Only a request in a known format, or a poll for a background response of OpenAI, can become a step.
    const { steps, scope } = caller;
    const { request = readRetrieval(steps, input, given), init, isUnread } = await readRequest(input, given);
    // `isUnread`: a model request in a format that runlog cannot read. It may pass only inside a step of the program,
    // because that step stores the outcome.
    if (isUnread && !scope.outer)
      return usageErrorResponse(
        "the durable fetch cannot store this API of Bedrock, so a new host would get another reply. Call it inside run.step with fetchFor(step), or use Anthropic's Messages without a stream",
      );
    if (isUnread) fetchUseOf(steps).hasRequest = true;
    if (!request) return send(init);

    // The agent can have imported p-queue since it began, so patch again, if the option `globalHooks` allows patches.
    if (steps.globalHooks && functionName !== "fetchFor") patchQueues();
    // The agent and its steps have ended by themselves, and this request comes too late, for example from a queue.
    if (steps.isClosed && !scope.isStopped) return runEndedResponse(scope);
    // A poll for a background response is stored only when that response has finished.
    if (isPlainPoll(scope, request)) {
      const response = await send(init);
      if (!response.ok || isUnfinished(request, await response.clone().json())) return response;
    }
    // Anthropic rejects thinking that was signed with another system prompt or other tools, so remove that.
    const { body, changes } = await withoutStaleThinking(steps, request);
    return new ModelCall(
      caller,
      { ...request, body },
      (signal) => send({ ...init, ...changes, signal }),
      settings,
    ).start();
  };
}

/**
 * @param {"fetchFor" | "createDurableFetch"} functionName
 * @param {import("../../models.js").DurableFetchOptions} [options]
 */
function readOptions(functionName, options) {
  const {
    fetch: customFetch,
    retry,
    timeoutMs: limit,
    silent,
    storeInstructions,
  } = checkOptions(functionName, options);
  if (customFetch !== undefined && typeof customFetch !== "function")
    throw optionError("fetch", "a function", customFetch);
  if (/** @type {any} */ (retry)?.when !== undefined)
    throw new TypeError(`runlog: the retry of ${functionName} takes only attempts and delayMs`);
  const checked = stepOptionsOf("step", { retry, timeoutMs: limit });
  const flags = {
    silent: flagOf("silent", silent) ?? false,
    storeInstructions: flagOf("storeInstructions", storeInstructions),
  };
  const settings = { ...defaultRetry, ...checked.retry, timeoutMs: checked.timeoutMs, ...flags };
  // `checked.retry` can have the default delay of steps, which must not replace that of model requests.
  if (retry?.delayMs === undefined) settings.delayMs = defaultRetry.delayMs;
  return { customFetch, settings };
}

function warnIfNoAsyncContext() {
  if (followsAwait || isBound()) return;
  warnOnce(
    "durableFetch cannot find the current run, because this runtime has no AsyncLocalStorage. Use fetchFor(run)",
  );
}

/**
 * Serves a call of `fetch` whose run or step is over. A model request gets an error, after the pending promise
 * callbacks have run (`turn`). Any other request passes.
 * @param {unknown} input
 * @param {RequestInit | undefined} given
 * @param {(init: RequestInit | undefined) => Promise<Response>} send
 */
const respondAfterEnd = (input, given, send) =>
  readRequest(input, given).then(({ request, init }) =>
    request ? turn().then(() => usageErrorResponse(endedText)) : send(init),
  );

/**
 * Is called for a request to a model API. It notes that the run uses the durable fetch, so that the run does not warn
 * of an unused one. It also warns if the request may have got the wrong run, or none.
 * @param {Caller | undefined} caller
 */
function checkUse(caller) {
  if (caller) fetchUseOf(caller.steps).hasRequest = true;
  if (!isInAdapterStep(caller)) warnIfUnbound(caller);
}

/**
 * Reports whether the adapter of a framework has already made a step for this very model call.
 * @param {Caller | undefined} caller
 */
const isInAdapterStep = (caller) => caller?.scope.outer?.isModelCall;

export const durableFetch = /* @__PURE__ */ createDurableFetch();
