// The loop of the AI SDK with steps. A new host runs the loop from its start, and finished calls return their records.
import { scopeOf, stepsMember } from "../steps/scope.js";
import { Loop } from "./loop.js";
import { toModelMessages } from "./model-messages.js";
import { durableModel } from "./model.js";
import { durableRepair, durableTool } from "./tools.js";
import { cutOffCalls, passedOver } from "./ui-messages.js";

/** The steps of the runs that are in an `invoke`. @type {WeakSet<object>} */
const invoking = new WeakSet();

/**
 * invoke runs `streamText` or a ToolLoopAgent. ai-sdk.d.ts describes it.
 * @param {any} run
 * @param {any} agent
 * @param {any} [options]
 */
export async function invoke(run, agent, { noRepeat = [], ...options } = {}) {
  const loop = new Loop(scopeOf(run));
  if (typeof agent !== "function" && !(agent?.settings && agent.stream)) throw new TypeError("invoke: give streamText or a ToolLoopAgent");
  if (agent.name === "generateText") throw new TypeError("invoke: give streamText instead of generateText");
  refuseUnrecorded(options);
  if (invoking.has(run[stepsMember])) throw new TypeError("invoke: another invoke of this run has not ended. Inside a tool, call the AI SDK directly");
  invoking.add(run[stepsMember]);
  try {
    await loop.scope.ready();
    if (options.messages === undefined && options.prompt === undefined) options.messages = await messagesOf(run, loop, options.tools ?? agent.tools);
    options.abortSignal = options.abortSignal ? AbortSignal.any([options.abortSignal, run.signal]) : run.signal;
    const result = await start(agent, options, (settings) => withSteps(loop, settings, noRepeat));
    await loop.follow(result.fullStream).catch(async (error) => {
      run.signal.throwIfAborted();
      await loop.giveUp(error);
      throw error;
    });
    return result;
  } finally {
    invoking.delete(run[stepsMember]);
  }
}

/**
 * messagesOf returns the history for the model. A call that the user has passed over instead of approving it is denied. A
 * call whose tool was cut off in an earlier run is interrupted, whatever the user has answered since then.
 * @param {import("../../index.js").RecordContext} run
 * @param {Loop} loop
 * @param {any} tools
 */
async function messagesOf(run, loop, tools) {
  const stored = await run.history();
  const history = { ...stored, messages: [...stored.messages, ...cutOffCalls(stored).map((toolCallId) => loop.answerCutOff(toolCallId))] };
  for (const toolCallId of passedOver(history)) loop.deny(toolCallId);
  return toModelMessages(history, { tools });
}

/**
 * start starts the loop. `invoke` throws its errors, so the SDK need not print them.
 * @param {any} agent
 * @param {any} options
 * @param {(settings: any) => any} change
 */
function start(agent, options, change) {
  const onError = () => {};
  if (typeof agent === "function") return agent({ onError, ...change(options) });
  const prepareCall = async (/** @type {any} */ call) => change((await agent.settings.prepareCall?.(call)) ?? call);
  // Other runs use the same agent at the same time, so it stays as it is.
  return Object.create(agent, { settings: { value: { onError, ...agent.settings, prepareCall } } }).stream(options);
}

/** @param {any} options */
function refuseUnrecorded(options) {
  for (const name of ["experimental_transform", "experimental_steering"]) {
    if (options[name]) throw new TypeError(`invoke: ${name} is not supported, because the log would not show what it does`);
  }
  for (const caller of Object.values(options.experimental_toolCallers ?? {}).flat()) {
    const tool = options.tools?.[caller];
    if (tool && tool.type !== "provider") throw new TypeError(`invoke: the tool ${caller} cannot call other tools, because a new host would repeat these calls`);
  }
}

/**
 * withSteps returns options of `streamText` with which each model call, tool call and repair is a step.
 * @param {Loop} loop
 * @param {any} options
 * @param {string[]} noRepeat
 */
function withSteps(loop, options, noRepeat) {
  refuseUnrecorded(options);
  const { tools, prepareStep, experimental_repairToolCall: oldRepair, repairToolCall = oldRepair, ...rest } = options;
  if (!Array.isArray(noRepeat)) throw new TypeError("invoke: noRepeat must be an array with names of tools");
  for (const name of noRepeat) {
    if (!tools?.[name]) throw new TypeError(`invoke: noRepeat has the name ${name}, but there is no such tool`);
  }
  loop.tools = tools;
  const repair = repairToolCall && durableRepair(loop, repairToolCall);
  return {
    ...rest,
    tools: tools && Object.fromEntries(Object.entries(tools).map(([name, tool]) => [name, durableTool(loop, tool, !noRepeat.includes(name))])),
    repairToolCall: repair,
    experimental_repairToolCall: repair,
    async prepareStep(/** @type {any} */ step) {
      const prepared = await prepareStep?.(step);
      const model = prepared?.model ?? step.model; // here the SDK has turned the name of a model into the model
      if (typeof model === "string") throw new TypeError("invoke: prepareStep must return a model, not its name. Use gateway(name)");
      return { ...prepared, model: durableModel(loop, model) };
    },
  };
}
