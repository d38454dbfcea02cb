// The durable fetch is a `fetch` that a program gives to the library of a model provider:
//
//   new OpenAI({ fetch: fetchFor(run) })
//
// A request to a model becomes a step of that run, so a new host gets the stored reply. Other requests pass through.
// This file decides which is which. It reports a misuse as an HTTP 400 response, because libraries take an exception
// for a network error, and retry.
import { turn } from "../platform/timers.js";
import { boundTo } from "../runtime/async-context.js";
import { hookedCallOfCaller } from "../usage/ai-sdk-hook.js";
import { countEmbeddings } from "../usage/embeddings.js";
import { isPlainPoll, isUnfinished, readRetrieval } from "./background-responses.js";
import { readOptions } from "./durable-fetch-options.js";
import { callerOf, endedText, marksOf } from "./run-binding.js";
import { usageErrorResponse, runEndedResponse } from "./failure-reporting.js";
import { ModelCall } from "./model-call.js";
import { addressOf, asksForEmbeddings, readRequest } from "./request-recognition.js";
import { withoutStaleThinking } from "./providers/stale-thinking.js";
import { fetchUseOf } from "./unused-fetch-warning.js";
import { checkOwner } from "./wrong-owner-check.js";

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
  const durable = boundTo(marks, buildFetch(options));
  const execution = marks[0]?.run.steps.deref(); // a run that has ended can be gone
  if (execution) fetchUseOf(execution); // from now on, the run warns if it ends without a model request
  return (input, init) => durable(input, init, callerOf(), hookedCallOfCaller());
}

/**
 * Checks the options, and builds the fetch that must be bound. It also gets `sender`: the caller before the binding
 * applies. `hookedCall` is the call of the AI SDK that the request belongs to.
 * @type {(options?: import("../../models.js").DurableFetchOptions) => (input: string | URL | Request,
 *   init: RequestInit | undefined, sender: ReturnType<typeof callerOf>,
 *   hookedCall: ReturnType<typeof hookedCallOfCaller>) => Promise<Response>}
 */
function buildFetch(options) {
  const { customFetch, settings } = readOptions(options);
  return async (input, given, sender, hookedCall) => {
    if (given && alreadyHandled in given) return (customFetch ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) =>
      (customFetch ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [alreadyHandled]: true }));

    // 1. Find the run. Outside runs, nothing can be stored.
    const caller = callerOf();
    if (caller === "ended") return respondAfterEnd(input, given, send);
    if (!caller) return send(given);
    const { execution, scope } = caller;
    const isModelUrl = addressOf(input).format !== undefined;
    if (isModelUrl) fetchUseOf(execution).hasRequest = true;
    // The adapter of a framework has already made a step for this very model call.
    if (scope.outer?.isModelCall) return send(given);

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
    if (!request) {
      // The AI SDK's hook counts in the sender's step, which can be inside the step of this fetch.
      const { usage } = typeof sender === "object" && sender.execution === execution ? sender.scope : scope;
      const isCounted = usage && asksForEmbeddings(input, init);
      return isCounted ? countEmbeddings(usage, init?.body, () => send(init)) : send(init);
    }

    // 3. Make it a step, which also counts its tokens.
    hookedCall?.giveUp();
    const misuse = checkOwner(caller, sender, settings);
    if (misuse) return usageErrorResponse(misuse.message);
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
