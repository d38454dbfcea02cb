// The AI SDK gets its model and its tools from the options of `streamText`. This file wraps them there, so that each
// model call, tool call and repair of a tool call is a step, whose result a new host reads from the log.
import { attachmentsOf } from "../conversation/attachment-parts.js";
import { withNotes } from "../conversation/rejected-attachment-notes.js";
import { checkApprovals } from "./approval-guards.js";
import { durableModel, silentModel } from "./durable-model.js";
import { durableTool, durableRepair } from "./durable-tools.js";
import { rejectUnrecordedOptions, checkNoRepeat } from "./invoke-argument-checks.js";
/** @import { Steps } from "../types.js" */
/** @import { AgentLoop } from "./invoke-state.js" */
/** @import { Steering } from "./steering.js" */

/**
 * Returns options of `streamText` with which each model call, tool call and repair is a step.
 * @param {AgentLoop} loop
 * @param {Steering} steering
 * @param {any} options
 * @param {string[]} noRepeat
 * @param {ReturnType<typeof attachmentReplacer>} replaceRejected
 */
export function withSteps(loop, steering, options, noRepeat, replaceRejected) {
  rejectUnrecordedOptions(options);
  const { tools, prepareStep, experimental_repairToolCall: oldRepair, repairToolCall = oldRepair, ...rest } = options;
  checkNoRepeat(noRepeat, tools);
  loop.tools = tools;
  loop.limitsTools ||= (options.timeout?.toolMs ?? options.timeout?.tools) !== undefined; // `prepareCall` can set them
  trackContexts(loop, options);
  // If an earlier run resumed the same interrupt, apply what its finished tools have changed in the context objects.
  loop.scope.restoreEarlier(loop.context);
  const repair = repairToolCall && durableRepair(loop, repairToolCall);
  const wrapTool = (/** @type {[string, any]} */ [name, tool]) => [
    name,
    durableTool(loop, name, tool, !noRepeat.includes(name)),
  ];
  return {
    ...rest,
    tools: tools && Object.fromEntries(Object.entries(tools).map(wrapTool)),
    repairToolCall: repair,
    experimental_repairToolCall: repair,
    async prepareStep(/** @type {any} */ step) {
      checkApprovals(options, step);
      if (loop.isIdle) return { model: silentModel(step.model) };
      const messages = await steering.messagesFor(step);
      const prepared = await prepareStep?.({ ...step, messages: await replaceRejected(messages, step.model) });
      trackContexts(loop, step, prepared);
      const model = prepared?.model ?? step.model; // here the SDK has turned the name of a model into the model
      if (typeof model === "string")
        throw new TypeError("invoke: prepareStep must return a model, not its name. Use gateway(name)");
      return {
        ...prepared,
        messages: await replaceRejected(prepared?.messages ?? messages, model),
        model: durableModel(loop, model),
      };
    },
  };
}

/**
 * Returns a function that replaces the attachments which a model has rejected with a short note. Each step can have
 * another model.
 * @param {Steps} steps
 * @param {() => Promise<{ messages: any[] }>} history
 * @param {Steering} steering
 * @returns {(prompt: any[], model: any) => Promise<any[]>}
 */
export function attachmentReplacer(steps, history, { taken }) {
  const rejected = new Map();
  const originals = new WeakMap(); // undoes the notes of the previous model call, which the SDK keeps
  return async (given, { modelId }) => {
    const prompt = given.map((message) => originals.get(message) ?? message);
    if (prompt.flatMap(attachmentsOf).length === 0) return prompt;
    const { messages } = await history();
    if (!rejected.has(modelId)) rejected.set(modelId, await steps.rejected(messages, modelId));
    const noted = withNotes(prompt, [...messages, ...taken], rejected.get(modelId));
    noted.forEach((message, at) => originals.set(message, prompt[at]));
    return noted;
  };
}

/**
 * Tracks the changes of the context objects that tools get from now on.
 * @param {AgentLoop} loop
 * @param {...any} sources options of the SDK. Later ones win
 */
function trackContexts({ context }, ...sources) {
  for (const source of sources) {
    for (const [tool, object] of Object.entries(source?.toolsContext ?? {}))
      context.objects[`toolsContext.${tool}`] = object;
    for (const name of ["runtimeContext", "experimental_context"])
      if (source?.[name] !== undefined) context.objects[name] = source[name];
  }
}
