// Counts the calls that the AI SDK makes inside a step, such as `generateText` in a tool. It uses a global integration
// of the SDK's telemetry, which version 7 has. The async context says to which step a call belongs.
// Outside steps, it notes what `agentEvents` needs (ai-sdk-operations.js).
//
// The durable fetch and `invoke` make a step of a call, and count it there. They take such a call away from the hook.
// It could not tell a stored reply from a billed one.
import { isCutOff } from "../ai-sdk/host/cut-off-reply-check.js";
import { sharedByCopies } from "../platform/process-state.js";
import { currentHookedCall, currentMarks, scopeAt, withHookedCall } from "../runtime/async-context.js";
import { inToolOf, operationOf, operationOfTool } from "./ai-sdk-operations.js";
import { AiSdkReport, countsOf, statusOf } from "./ai-sdk-report.js";
import { takeCountedEmbeddings } from "./embeddings.js";
import { modelsIn } from "./entries.js";
/** @import { Json } from "../types.js" */
/** @import { AttemptUsage } from "./attempt-usage.js" */

/**
 * An attempt or an operation, which counts calls.
 * @typedef {Pick<AttemptUsage, "begin"> & Partial<Pick<AttemptUsage, "noteHooked">>} Owner
 */

/** A call that the hook counts. */
export class HookedCall {
  #usage;
  #operation;
  #provider;
  #report;
  #meter;

  /**
   * @param {Owner} usage
   * @param {Json} event of the SDK, with the model and the id of the operation
   */
  constructor(usage, event) {
    this.#usage = usage;
    this.#operation = event.callId;
    this.#provider = String(event.provider);
    this.#report = new AiSdkReport(event);
    this.#meter = usage.begin(this.#report);
  }

  /**
   * Sends the request, and returns the result for the SDK.
   * @param {() => PromiseLike<any>} execute calls `doGenerate` or `doStream`
   */
  async run(execute) {
    const meter = this.#meter;
    let result;
    try {
      result = await withHookedCall(this, execute);
    } catch (error) {
      meter.reject(statusOf(error));
      throw error;
    }
    if (meter.hasEnded) return result;
    if (!result.stream) return this.finish(result);
    meter.add(result);
    return { ...result, stream: this.#metered(result.stream) };
  }

  /** @param {Json} result with the final counts */
  finish(result) {
    if (this.#meter.hasEnded) return result;
    const { inputTokens, outputTokens } = countsOf(result.usage ?? {});
    this.#meter.add(result);
    const models = this.#report.entries().flatMap(modelsIn);
    this.#usage.noteHooked?.({ operation: this.#operation, models, inputTokens, outputTokens });
    this.#meter.finish();
    return result;
  }

  /** Leaves the call to another meter. */
  giveUp() {
    this.#meter.withdraw();
  }

  /** @param {ReadableStream} stream */
  #metered(stream) {
    const meter = this.#meter;
    const reader = stream.getReader();
    return new ReadableStream({
      pull: async (out) => {
        const { done, value: part } = await reader.read().catch((error) => {
          meter.cut();
          throw error;
        });
        if (part?.type === "finish" && !isCutOff(part, this.#provider)) this.finish(part);
        else if (!done) meter.add(part);
        if (done || part.type === "error") meter.cut();
        if (done) out.close();
        else out.enqueue(part);
      },
      cancel(reason) {
        meter.cut();
        return reader.cancel(reason);
      },
    });
  }
}

/**
 * The open calls of `generateObject` and `streamObject`, by the ids of their operations. The SDK only reports their
 * start and their end.
 * @type {WeakMap<Owner, Map<string, HookedCall>>}
 */
const objectCalls = sharedByCopies("objectCalls", new WeakMap());

/**
 * Returns what counts the calls of the running code. The step of a model call counts that call by itself.
 * @returns {Owner | undefined}
 */
function usageOfCaller() {
  const scope = scopeAt(currentMarks().at(-1));
  if (scope?.outer) return scope.outer.isModelCall ? undefined : scope.usage;
  return operationOfTool();
}

/** Reports whether the running code belongs to an agent with steps, which does not use `agentEvents`. */
function usesSteps() {
  return currentMarks().at(-1)?.run.steps.deref()?.used === true;
}

/**
 * Sends the request of a call outside steps and tools, and notes what the parts of its operation will not show.
 * @param {Json} event
 */
async function observe(event) {
  const operation = operationOf(event.callId);
  try {
    const result = await event.execute();
    operation.tiers.push(result.request?.body?.service_tier);
    return result;
  } catch (error) {
    operation.begin(new AiSdkReport(event)).reject(statusOf(error));
    throw error;
  }
}

const integration = {
  /** @param {Json} event */
  executeLanguageModelCall(event) {
    const usage = usageOfCaller();
    if (usage) return new HookedCall(usage, event).run(event.execute);
    return usesSteps() ? event.execute() : observe(event);
  },

  /** @param {Json} event */
  executeTool({ callId, execute }) {
    return usesSteps() || operationOfTool() ? execute() : inToolOf(callId, execute);
  },

  /** @param {Json} event */
  onObjectStepStart(event) {
    const usage = usageOfCaller();
    if (usage)
      objectCalls.set(usage, (objectCalls.get(usage) ?? new Map()).set(event.callId, new HookedCall(usage, event)));
  },

  /** @param {Json} event */
  onObjectStepEnd(event) {
    const usage = usageOfCaller();
    const calls = usage && objectCalls.get(usage);
    calls?.get(event.callId)?.finish(event);
    calls?.delete(event.callId);
  },

  /** @param {Json} event */
  onEmbedEnd(event) {
    const usage = usageOfCaller();
    const inputTokens = event.usage?.tokens;
    if (!usage || takeCountedEmbeddings(usage, inputTokens)) return;
    new HookedCall(usage, event).finish({ usage: { inputTokens, outputTokens: 0 } });
  },
};

/** Registers the hook, as the SDK's `registerTelemetry` does. So this package need not import the SDK. */
export function hookAiSdk() {
  const hook = sharedByCopies("aiSdkHook", integration); // only one copy of this package may count a call
  const runtime = /** @type {any} */ (globalThis);
  const integrations = (runtime.AI_SDK_TELEMETRY_INTEGRATIONS ??= []);
  if (!integrations.includes(hook)) integrations.push(hook);
}

/**
 * Returns the call of the hook that the running code serves, if any. Whoever makes a step of it must call `giveUp`.
 * @returns {Pick<HookedCall, "giveUp"> | undefined}
 */
export function hookedCallOfCaller() {
  const usage = usageOfCaller();
  return currentHookedCall() ?? [...((usage && objectCalls.get(usage)?.values()) ?? [])].at(-1);
}
