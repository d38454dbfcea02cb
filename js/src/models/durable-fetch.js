// The durable fetch is a `fetch` that a program gives to the library of a model provider:
//
//   new OpenAI({ fetch: fetchFor(run) })    belongs to this run
//   new OpenAI({ fetch: durableFetch })     takes the run of each request from the async context
//
// A request to a model becomes a step of that run, so a new host gets the stored reply. Other requests pass through.
// This file decides which is which. It reports a misuse as an HTTP 400 response, because libraries take an exception
// for a network error, and retry.
import { turn } from "../platform/timers.js";
import { followsAwait, isBound } from "../runtime/async-context.js";
import { beforeAgents } from "../runtime/running-agent-registry.js";
import { warnOnce } from "../warnings.js";
import { isPlainPoll, isUnfinished, readRetrieval } from "./background-responses.js";
import { readOptions } from "./durable-fetch-options.js";
import { bindToMarks, callerOf, endedText, marksOf, warnIfUnbound } from "./run-binding.js";
import { lastCallOf } from "./failed-last-call-warning.js";
import { usageErrorResponse, runEndedResponse } from "./failure-reporting.js";
import { ModelCall } from "./model-call.js";
import { patchQueues } from "./p-queue-patch.js";
import { addressOf, readRequest } from "./request-recognition.js";
import { withoutStaleThinking } from "./providers/stale-thinking.js";
import { fetchUseOf } from "./unused-fetch-warning.js";
import { warnIfSentFromInnerStep } from "./wrong-owner-warning.js";
/** @import { Caller } from "./run-binding.js" */

const unsupportedFormatText =
  "the durable fetch cannot store this API of Bedrock, so a new host would get another reply. Call it inside run.step with fetchFor(step), or use Anthropic's Messages without a stream";

/**
 * A flag in the `init` of a request that a durable fetch has handled. If a program makes a durable fetch the global
 * one, the request comes back here when it is sent. The flag prevents an endless recursion.
 */
const alreadyHandled = Symbol.for("@runlog/client/1/alreadyHandled");
const originalFetch = globalThis.fetch;

/**
 * Returns a durable fetch that is bound to a run or a step, whatever the async context says.
 * @type {typeof import("../../models.js").fetchFor}
 */
export function fetchFor(owner, options) {
  const marks = marksOf("the first argument of fetchFor", owner); // what identifies `owner` in an async context
  const durable = bindToMarks(marks, buildFetch("fetchFor", options));
  const execution = marks[0]?.run.steps.deref(); // a run that has ended can be gone
  if (execution) {
    // From now on, the run warns if it ends without a model request, or after a failed one.
    fetchUseOf(execution);
    lastCallOf(execution);
  }
  return (input, init) => durable(input, init, callerOf());
}

/**
 * Returns a durable fetch that takes its run from the async context. The library p-queue starts a job in the context of
 * the previous job, which can belong to another run, so it is patched.
 * @type {typeof import("../../models.js").createDurableFetch}
 */
export function createDurableFetch(options) {
  beforeAgents.add(patchQueues); // a host calls these functions before each agent begins
  const durable = buildFetch("createDurableFetch", options);
  return (input, init) => durable(input, init);
}

/**
 * Checks the options, and builds the fetch. A bound one also gets `sender`: the caller before the binding applies.
 * @type {(functionName: "fetchFor" | "createDurableFetch", options?: import("../../models.js").DurableFetchOptions) =>
 *   (input: string | URL | Request, init?: RequestInit, sender?: ReturnType<typeof callerOf>) => Promise<Response>}
 */
function buildFetch(functionName, options) {
  const { customFetch, settings } = readOptions(functionName, options);
  const usesAsyncContext = functionName !== "fetchFor";
  return async (input, given, sender) => {
    if (given && alreadyHandled in given) return (customFetch ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) =>
      (customFetch ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [alreadyHandled]: true }));
    warnIfNoAsyncContext();

    // 1. Find the run. Outside runs, nothing can be stored.
    const caller = callerOf();
    if (caller === "ended") return respondAfterEnd(input, given, send);
    const isModelUrl = addressOf(input).format !== undefined;
    if (isModelUrl) checkUse(caller);
    if (!caller || isInAdapterStep(caller)) return send(given);
    const { execution, scope } = caller;

    // 2. Read the request. It counts if it goes to a model, or polls for a reply that OpenAI produces in the
    // background.
    const read = await readRequest(input, given);
    const { init, hasUnsupportedFormat } = read;
    const request = read.request ?? readRetrieval(execution, input, given);
    if (hasUnsupportedFormat) {
      const isInStep = Boolean(scope.outer); // that step then stores the outcome
      if (!isInStep) return usageErrorResponse(unsupportedFormatText);
      fetchUseOf(execution).hasRequest = true;
    }
    if (!request) return send(init);

    // 3. Make it a step.
    warnIfSentFromInnerStep(caller, sender);
    // The agent can have imported p-queue since it began. The option `globalHooks` allows the patch.
    if (execution.globalHooks && usesAsyncContext) patchQueues();
    const runHasFinished = execution.isClosed && !scope.isStopped; // it has ended by itself, and was not aborted
    if (runHasFinished) return runEndedResponse(scope);
    // Inside a step, a poll is stored only if it finds the finished reply.
    if (isPlainPoll(scope, request)) {
      const response = await send(init);
      if (!response.ok || isUnfinished(request, await response.clone().json())) return response;
    }
    // Anthropic rejects thinking that was signed with another system prompt or other tools, so remove that. `changes`
    // has the options of `fetch` that send the new body.
    const { body, changes } = await withoutStaleThinking(execution, request);
    return new ModelCall(
      caller,
      { ...request, body },
      (signal) => send({ ...init, ...changes, signal }),
      settings,
    ).start();
  };
}

function warnIfNoAsyncContext() {
  // Either the runtime keeps the async context across an `await`, or the program has named the run itself.
  if (followsAwait || isBound()) return;
  warnOnce(
    "durableFetch cannot find the current run, because this runtime has no AsyncLocalStorage. Use fetchFor(run)",
  );
}

/**
 * Serves a call of `fetch` whose run or step is over. A model request gets an error, in a later turn of the
 * event loop. Any other request passes.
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
  if (caller) fetchUseOf(caller.execution).hasRequest = true;
  if (!isInAdapterStep(caller)) warnIfUnbound(caller);
}

/**
 * Reports whether the adapter of a framework has already made a step for this very model call. `scope.outer` is the
 * step whose function is running, if there is one.
 * @param {Caller | undefined} caller
 */
const isInAdapterStep = (caller) => caller?.scope.outer?.isModelCall;

export const durableFetch = /* @__PURE__ */ createDurableFetch();
