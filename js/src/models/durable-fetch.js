// The durable fetch is a `fetch` for the libraries of model providers. It turns each request to a model into a step of
// the current run, so a new host gets the stored reply. All other requests pass through.
import { flagOf, optionError } from "../options/value-checks.js";
import { checkOptions } from "../options/option-names.js";
import { turn } from "../platform/timers.js";
import { followsAwait, isBound } from "../runtime/async-context.js";
import { beforeAgents } from "../runtime/running-agents.js";
import { stepOptionsOf } from "../steps/argument-checks.js";
import { warnOnce } from "../warnings.js";
import { isPlainPoll, isUnfinished, readRetrieval } from "./background-responses.js";
import { bound, callerOf, endedText, marksOf, warnIfUnbound } from "./run-binding.js";
import { usageErrorResponse, runEndedResponse } from "./failures.js";
import { ModelCall } from "./model-call.js";
import { followQueues } from "./p-queue.js";
import { addressOf, readRequest } from "./request.js";
import { withoutStaleThinking } from "./signed-thinking.js";
import { fetchUseOf } from "./unused-fetch.js";

const defaultRetry = { attempts: 5, delayMs: 500 };

/**
 * A program can make a durable fetch the global one. This property of `init` then says that a request has been here
 * already.
 */
const passed = Symbol("passed");
const originalFetch = globalThis.fetch;

/** @type {typeof import("../../models.js").fetchFor} */
export function fetchFor(owner, options) {
  const marks = marksOf("the first argument of fetchFor", owner);
  const durable = bound(marks, fetchWith("fetchFor", options));
  const steps = marks[0]?.run.steps.deref();
  if (steps) fetchUseOf(steps);
  return durable;
}

/** @type {typeof import("../../models.js").createDurableFetch} */
export function createDurableFetch(options) {
  beforeAgents.add(followQueues);
  return fetchWith("createDurableFetch", options);
}

/**
 * @type {(functionName: "fetchFor" | "createDurableFetch", options?: import("../../models.js").DurableFetchOptions) =>
 *   import("../../models.js").Fetch}
 */
function fetchWith(functionName, options) {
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
  if (retry?.delayMs === undefined) settings.delayMs = defaultRetry.delayMs;

  return async (input, given) => {
    if (given && passed in given) return (customFetch ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) =>
      (customFetch ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [passed]: true }));
    if (!followsAwait && !isBound())
      warnOnce(
        "durableFetch cannot find the current run, because this runtime has no AsyncLocalStorage. Use fetchFor(run)",
      );
    const caller = callerOf();
    if (caller === "ended")
      return readRequest(input, given).then(({ request, init }) =>
        request ? turn().then(() => usageErrorResponse(endedText)) : send(init),
      );
    if (caller && addressOf(input).format) fetchUseOf(caller.steps).hasRequest = true;
    if (caller?.scope.outer?.isModelCall) return send(given);
    if (addressOf(input).format) warnIfUnbound(caller);
    if (!caller) return send(given);
    const { steps, scope } = caller;
    const { request = readRetrieval(steps, input, given), init, isUnread } = await readRequest(input, given);
    if (isUnread && !scope.outer)
      return usageErrorResponse(
        "the durable fetch cannot store this API of Bedrock, so a new host would get another reply. Call it inside run.step with fetchFor(step), or use Anthropic's Messages without a stream",
      );
    if (isUnread) fetchUseOf(steps).hasRequest = true;
    if (!request) return send(init);
    if (steps.globalHooks && functionName !== "fetchFor") followQueues(); // the agent can have imported one
    if (steps.isClosed && !scope.isStopped) return runEndedResponse(scope);
    if (isPlainPoll(scope, request)) {
      const response = await send(init);
      if (!response.ok || isUnfinished(request, await response.clone().json())) return response;
    }
    const { body, changes } = await withoutStaleThinking(steps, request);
    return new ModelCall(
      caller,
      { ...request, body },
      (signal) => send({ ...init, ...changes, signal }),
      settings,
    ).start();
  };
}

export const durableFetch = /* @__PURE__ */ createDurableFetch();
