import { checkOptions } from "../option-names.js";
import { flagOf, wrong } from "../options.js";
import { beforeAgents } from "../steps/agents.js";
import { stepOptionsOf } from "../steps/arguments.js";
import { callerOf, followsAwait } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { bindAdvice, mistake, tooLate } from "./failure.js";
import { ModelCall } from "./model-call.js";
import { isOfOtherRun, warnOutsideRuns } from "./owner.js";
import { followQueues } from "./queues.js";
import { addressOf, readRequest } from "./request.js";
import { withoutStaleThinking } from "./thinking.js";

const defaultRetry = { attempts: 5, delayMs: 500 };

/** A program can make a durable fetch the global one. This member of `init` then says that a request has been here already. */
const passed = Symbol("passed");
const originalFetch = globalThis.fetch;

/** @type {typeof import("../../models.js").createDurableFetch} */
export function createDurableFetch(options) {
  const { fetch: own, retry, timeoutMs: limit, silent, storeInstructions } = checkOptions("createDurableFetch", options);
  if (own !== undefined && typeof own !== "function") throw wrong("fetch", "a function", own);
  if (/** @type {any} */ (retry)?.when !== undefined) throw new TypeError("runlog: the retry of createDurableFetch takes only attempts and delayMs");
  const checked = stepOptionsOf("step", { retry, timeoutMs: limit });
  const flags = { silent: flagOf("silent", silent) ?? false, storeInstructions: flagOf("storeInstructions", storeInstructions) };
  const settings = { ...defaultRetry, ...checked.retry, timeoutMs: checked.timeoutMs, ...flags };
  if (retry?.delayMs === undefined) settings.delayMs = defaultRetry.delayMs;
  beforeAgents.add(followQueues);

  return async (input, given) => {
    if (given && passed in given) return (own ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) => (own ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [passed]: true }));
    if (!followsAwait) warnOnce("durableFetch cannot find the current run, because this runtime has no AsyncLocalStorage");
    const caller = callerOf();
    if (!caller && addressOf(input).format) warnOutsideRuns("a request to a model");
    if (!caller || caller.scope.outer?.isModelCall) return send(given);
    const { steps, scope } = caller, { request, init, isUnread } = await readRequest(input, given);
    if (isUnread && !scope.outer) return mistake("durableFetch cannot store this API of Bedrock, so a new host would get another answer. Call it inside run.step, or use Anthropic's Messages without a stream");
    if (!request) return send(init);
    followQueues(); // the agent can have imported one
    if (steps.isClosed && !scope.isStopped) return tooLate(scope);
    if (await isOfOtherRun(caller, request)) return mistake(`a queue that runs share seems to have sent this request in the context of another run. ${bindAdvice}`);
    const { body, changes } = await withoutStaleThinking(steps, request);
    return new ModelCall(caller, { ...request, body }, (signal) => send({ ...init, ...changes, signal }), settings).start();
  };
}

export const durableFetch = /* @__PURE__ */ createDurableFetch();
