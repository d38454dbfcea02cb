// The AI SDK gets its model and its tools from the options of `streamText`. This file wraps them there, so that each
// model call, tool call and repair of a tool call is a step, whose result a new host reads from the log.
import { attachmentsOf } from "../../conversation/attachment-parts.js";
import { withNotes } from "../../conversation/rejected-attachment-notes.js";
import { turn } from "../../platform/timers.js";
import { withoutAbandonedCalls } from "../messages/open-provider-calls.js";
import { checkApprovals } from "./approval-guards.js";
import { durableModel } from "./durable-model.js";
import { silentModel } from "./silent-model.js";
import { durableTool, durableRepair } from "./durable-tools.js";
import { rejectAsyncTools, rejectUnrecordedOptions, checkNoRepeat } from "./invoke-argument-checks.js";
/** @import { Execution } from "../../types.js" */
/** @import { AgentLoop } from "./agent-loop.js" */
/** @import { Steering } from "./steering.js" */

/**
 * Returns options of `streamText` with which each model call, tool call and repair is a step.
 * @param {AgentLoop} loop the state of this call of `invoke`, in which the SDK alternates between model and tools
 * @param {Steering} steering inserts the messages that the user sends during a reply
 * @param {any} options
 * @param {string[]} noRepeat the names of the tools that must not run again after a crash
 * @param {ReturnType<typeof attachmentReplacer>} replaceRejected
 */
export function withSteps(loop, steering, options, noRepeat, replaceRejected) {
  rejectUnrecordedOptions(options);
  const { tools, prepareStep, experimental_repairToolCall: oldRepair, repairToolCall = oldRepair, ...rest } = options;
  checkNoRepeat(noRepeat, tools);
  loop.tools = tools;
  loop.held.hooks.find(options);
  loop.toolApproval = options.toolApproval;
  // `invoke` has recorded already whether the SDK limits the time of single tools. But the hook `prepareCall` of an SDK
  // agent can have added such a timeout since.
  loop.hasSdkToolTimeout ||= (options.timeout?.toolMs ?? options.timeout?.tools) !== undefined;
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
    ...(rest.onChunk && { onChunk: loop.held.hooks.tracked(rest.onChunk) }),
    tools: tools && Object.fromEntries(Object.entries(tools).map(wrapTool)),
    repairToolCall: repair,
    experimental_repairToolCall: repair,
    // The SDK calls this hook before each model call, which is what it calls a step.
    async prepareStep(/** @type {any} */ modelCall) {
      if (loop.held.hooks.exist) {
        await turn(); // so that the loop has read all that the SDK has sent
        loop.held.hooks.stepHookEnded();
      }
      checkApprovals(options, modelCall);
      // The newest tool call still waits for its approval, and a reply would close it. So use a stub that says nothing.
      if (loop.isIdle) return { model: silentModel(modelCall.model) };
      // The program's own messages can have open calls of the provider, and so can an approval with a message.
      const messages = withoutAbandonedCalls(await steering.messagesFor(modelCall));
      // Replace rejected attachments before the program's hook sees them. The hook can choose other messages or another
      // model, so that is done again below.
      const prepared = await prepareStep?.({
        ...modelCall,
        messages: await replaceRejected(messages, modelCall.model),
      });
      rejectAsyncTools(tools, prepared?.activeTools ?? options.activeTools);
      trackContexts(loop, modelCall, prepared);
      // In `modelCall`, the SDK has turned the name of a model into the model.
      const model = prepared?.model ?? modelCall.model;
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
 * Returns a function that replaces the attachments which a model has rejected with a short note. Each model call can
 * have another model.
 * @param {Execution} execution
 * @param {() => Promise<{ messages: any[] }>} history
 * @param {Steering} steering its `taken` has the messages that the user has sent during this reply
 * @returns {(prompt: any[], model: any) => Promise<any[]>}
 */
export function attachmentReplacer(execution, history, { taken }) {
  const rejectedByModel = new Map();
  // For each message with notes, the message without them. The SDK passes the notes of one model call on to the next.
  const originals = new WeakMap();
  return async (given, { modelId }) => {
    const prompt = given.map((message) => originals.get(message) ?? message);
    if (prompt.flatMap(attachmentsOf).length === 0) return prompt;
    const { messages } = await history();
    if (!rejectedByModel.has(modelId)) rejectedByModel.set(modelId, await execution.rejected(messages, modelId));
    const noted = withNotes(prompt, [...messages, ...taken], rejectedByModel.get(modelId));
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
