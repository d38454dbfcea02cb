import { checkOptions } from "../option-names.js";
import { flagOf, wrong } from "../options.js";
import { stepOptionsOf } from "../steps/arguments.js";
import { callerOf, followsAwait } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { ModelCall } from "./model-call.js";
import { readRequest } from "./request.js";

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

  return async (input, given) => {
    if (given && passed in given) return (own ?? originalFetch)(input, given);
    const send = (/** @type {RequestInit | undefined} */ init) => (own ?? fetch)(input, /** @type {RequestInit} */ ({ ...init, [passed]: true }));
    if (!followsAwait) warnOnce("durableFetch cannot find the current run, because this runtime has no AsyncLocalStorage");
    const scope = callerOf()?.scope;
    if (!scope || scope.outer?.isModelCall) return send(given);
    const { request, init } = await readRequest(input, given);
    return request ? new ModelCall(scope, request, (signal) => send({ ...init, signal }), settings).start() : send(init);
  };
}

export const durableFetch = /* @__PURE__ */ createDurableFetch();
