// Agents of the OpenAI Agents SDK with a handoff, a context, an approval, guardrails and an inner agent.
//
//   npm install @openai/agents openai zod
//   OPENAI_API_KEY=… RUNLOG_SERVER=http://127.0.0.1:4437 node openai-agents.js
//
// The active agent and your state are kept with `run.recall`. Limits:
// - A tool gets a frozen state. Change the state in the tool's `update`.
// - If a call has no decision yet, the model reads that it waits.
// - After an approved call, the model always replies, whatever `toolUseBehavior` says.
// - A handoff's `inputFilter` holds only in its own run.
// - The approval requests of inner agents are ignored.
import process from "node:process";
import { Agent, OpenAIProvider, RunContext, Runner, tool } from "@openai/agents";
import { runToolInputGuardrails, runToolOutputGuardrails } from "@openai/agents";
import { runlog } from "@runlog/client";
import { bindToRun, durableTool, fetchFor, historyFor } from "@runlog/client/models";
import OpenAI from "openai";
import { z } from "zod";
/** @import { FunctionTool } from "@openai/agents" */
/** @import { ServeContext } from "@runlog/client" */
/** @import { ToolStep } from "@runlog/client/models" */
/** @typedef {{ tenant: string, paid: number }} State your part of the context. It must be JSON */
/** @typedef {{ owner: ServeContext | ToolStep, state: State, outcomes?: Map<string, "updated" | "failed"> }} Context */

// What the SDK tells the model.
const failureText = "An error occurred while running the tool. Please try again.";
const denialText = "Tool execution was not approved.";

/** @type {Map<string, (...args: any[]) => unknown>} */
const durableTools = new Map();

const charge = toolOf({
  name: "charge",
  description: "Charges the customer",
  parameters: z.object({ euros: z.number() }),
  needsApproval: true,
  execute: ({ euros }, { key }, { tenant }) => `Paid ${euros} euros to ${tenant}, receipt ${key}`,
  update: (state, { euros }) => (state.paid += euros),
});
const pricing = toolOf({
  name: "pricing",
  description: "Finds a price",
  parameters: z.object({ question: z.string() }),
  execute: async ({ question }, step, state) =>
    (await runnerFor(step).run(expert, question, { context: { owner: step, state } })).finalOutput,
});

const expert = new Agent({ name: "expert", instructions: "You know the prices." });
/** @type {Agent<Context>} */
const billing = new Agent({
  name: "billing",
  instructions: ({ context }) => `You take payments. The customer has paid ${context.state.paid} euros.`,
  tools: [charge, pricing],
});
/** @type {Agent<Context>} */
const desk = new Agent({ name: "desk", instructions: "You greet customers.", handoffs: [billing] });
const agents = [desk, billing, expert];

/** @param {Context["owner"]} owner */
function runnerFor(owner) {
  const fetch = fetchFor(owner, { mayRepeat: ["transfer_to_billing"] }); // list each handoff
  return new Runner({ model: "gpt-5.5", modelProvider: new OpenAIProvider({ openAIClient: new OpenAI({ fetch }) }) });
}

/**
 * Takes the options of `tool`. A new host skips `execute`, so its state is frozen. `update` runs on each host.
 * @param {Record<string, any> & {
 *   execute: (args: any, step: ToolStep, state: Readonly<State>) => unknown,
 *   update?: (state: State, args: any, output: any) => unknown,
 * }} options
 * @returns {FunctionTool<Context, any, any>}
 */
function toolOf({ execute, update, outputGuardrails: guardrails, ...options }) {
  const durable = durableTool(options.name, async (args, step, { toolCall }, changeable) => {
    const state = JSON.parse(JSON.stringify(changeable), (_, value) => Object.freeze(value));
    const toolOutput = await execute(args, step, state);
    // Inside the step, the guardrails also hold for readers if the run ends before its next request.
    const context = new RunContext({ owner: step, state });
    return runToolOutputGuardrails({ guardrails, agent: agentWith(options.name), toolCall, toolOutput, context });
  });
  durableTools.set(options.name, durable);
  return tool(
    /** @type {any} */ ({
      errorFunction: (/** @type {unknown} */ _, /** @type {any} */ error) =>
        error.cause?.name?.endsWith("TripwireTriggered") ? Promise.reject(error) : failureText,
      ...options,
      /** @type {(args: any, runContext: RunContext<Context>, details: any) => Promise<unknown>} */
      async execute(args, { context: { owner, state, outcomes } }, details) {
        const output = await bindToRun(durable, owner)(args, details, state);
        // If a failed run gets the same decision again, its calls return again.
        if (update && !outcomes?.has(details.toolCall.callId)) {
          update(state, args, output);
          outcomes?.set(details.toolCall.callId, "updated");
        }
        return output;
      },
    }),
  );
}

/** @param {string} toolName */
function agentWith(toolName) {
  return /** @type {Agent<any>} */ (agents.find(({ tools }) => tools.some(({ name }) => name === toolName)));
}

/**
 * Runs an approved call as the SDK would, and returns what the model reads.
 * @param {ServeContext} run
 * @param {RunContext<Context>} context
 * @param {import("@openai/agents").protocol.FunctionCallItem} toolCall
 */
async function runApproved(run, context, toolCall) {
  const agent = agentWith(toolCall.name);
  const approved = /** @type {FunctionTool<Context>} */ (agent.tools.find(({ name }) => name === toolCall.name));
  const check = await runToolInputGuardrails({ guardrails: approved.inputGuardrails, agent, context, toolCall });
  if (check.type === "reject") return run.tool(toolCall.callId, () => check.message);
  return approved.invoke(context, toolCall.arguments, { toolCall });
}

/** @param {ServeContext} run */
async function agent(run) {
  for (const durable of durableTools.values()) bindToRun(durable, run); // a call that gets lost then fails the run
  const saved = await run.recall("openai-agents");
  const [last, ...earlierOutcomes] = saved.items;
  const outcomes = new Map(earlierOutcomes);
  const state = { paid: 0, ...last?.state, tenant: run.metadata.tenant }; // let only your server set the tenant
  const context = new RunContext({ owner: run, state, outcomes });
  let active = agents.find(({ name }) => name === last?.active);

  try {
    for (const {
      interrupt: { toolCallId: callId },
      toolCall,
      response,
    } of (await run.history()).interrupts) {
      if (!toolCall || /** @type {any} */ (response)?.approved !== true) continue; // historyFor stores the denials
      const output = await runApproved(run, context, { type: "function_call", callId, ...toolCall });
      if (output === failureText) outcomes.set(callId, "failed");
    }
    const { input } = await historyFor(run, "openai-agents", { model: "gpt-5.5" });
    for (const item of input.filter(({ type }) => type === "function_call_result")) {
      if (outcomes.get(item.callId) === "failed") item.output = failureText; // the history has the exception
      if (item.output === '{"status":"denied"}') item.output = denialText;
    }

    // In a chat that has saved nothing, only the history shows a handoff.
    active ??= input.some(({ name }) => name === "transfer_to_billing") ? billing : desk;
    const runner = runnerFor(run);
    runner.on("agent_handoff", (_context, _from, to) => (active = to));
    const result = await runner.run(active, input, { stream: true, context });
    await result.completed; // throws the error of a model
    for (const { rawItem } of result.interruptions) {
      if (rawItem.type !== "function_call") throw new Error("This agent asks only about calls of function tools.");
      run.interrupt(rawItem.callId, { toolCallId: rawItem.callId, expects: "approval" });
    }
  } finally {
    saved.save([{ active: active?.name, state }, ...outcomes]);
  }
}

await runlog(process.env.RUNLOG_SERVER ?? "http://127.0.0.1:4437").serve(agent);
