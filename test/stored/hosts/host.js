// The agents in JavaScript. Stored runs have their steps, so never change the steps of an agent. Add an agent instead.
//
//   node host.js NODE SERVICES
import { createOpenAI } from "@ai-sdk/openai";
import { runlog } from "@runlog/client";
import { invoke as invokeAiSdk } from "@runlog/client/ai-sdk";
import { bindToRun, durableTool, fetchFor, historyFor } from "@runlog/client/models";
import { invoke as invokeTanstack } from "@runlog/client/tanstack";
import { chat, toolDefinition } from "@tanstack/ai";
import { openaiCompatibleText } from "@tanstack/ai-openai/compatible";
import { stepCountIs, streamText, tool } from "ai";
import OpenAI from "openai";
import { z } from "zod";

/** @typedef {import("@runlog/client").ServeContext} Run */

const [node, services] = process.argv.slice(2);
const toolNames = ["charge", "ship", "email", "refund"];
const inputSchema = z.object({ thread: z.string() });
const provider = { baseURL: `${services}/v1`, apiKey: "none" };

/** @type {(name: string, thread: string, step: { key: string }, input?: unknown) => Promise<string>} */
async function callTool(name, thread, { key }, input) {
  const body = JSON.stringify({ name, thread, key, input });
  const response = await fetch(`${services}/tools`, { method: "POST", body });
  if (!response.ok) throw new Error(`${name} is out of order`);
  return response.text();
}

/** @type {(thread: string) => Promise<void>} It stands for code that can mask the result of a tool. */
const callHook = async (thread) =>
  void (await fetch(`${services}/hooks`, { method: "POST", body: JSON.stringify({ thread }) }));

/** @type {(run: Run) => string[]} An interrupt of these agents has the id of its call. */
const approvedCalls = (run) => (run.input.resume ?? []).map((/** @type {any} */ { interruptId }) => interruptId);

/** @param {Run} run */
async function withSteps(run) {
  const openai = new OpenAI({ ...provider, maxRetries: 0 });
  /** @type {any[]} */
  const messages = [...run.messages];
  /** @type {(id: string, name: string) => Promise<void>} */
  const runTool = async (id, name) => {
    const content = await run.tool(id, (step) => callTool(name, run.threadId, step), { repeat: name !== "email" });
    if (!messages.some(({ toolCallId }) => toolCallId === id)) messages.push({ role: "tool", content });
  };
  for (const id of approvedCalls(run)) await runTool(id, "refund");
  for (;;) {
    const { content, call } = await run.step("model", async (step) => {
      const stream = openai.chat.completions.stream({ model: "script", messages }).on("content", (t) => step.text(t));
      const { content, tool_calls: [call] = [] } = /** @type {any} */ (await stream.finalMessage());
      if (call) step.toolCall(call.id, call.function.name, {});
      return { content, call };
    });
    if (!call) return;
    if (call.function.name === "refund") return run.interrupt(call.id, { reason: "approval", toolCallId: call.id });
    messages.push({ role: "assistant", content });
    await runTool(call.id, call.function.name);
  }
}

/** @param {Run} run */
async function withDurableFetch(run) {
  // The name of a model step depends on the provider's address, so that must not have the port of the services.
  const toServices = (/** @type {unknown} */ _, /** @type {RequestInit} */ init) => fetch(services, init);
  const durableFetch = fetchFor(run, { fetch: toServices });
  const openai = new OpenAI({ baseURL: "http://model.invalid/v1", apiKey: "none", maxRetries: 0, fetch: durableFetch });
  /** @type {(toolCallId: string, name: string) => Promise<string>} */
  const runTool = (toolCallId, name) => {
    const durable = durableTool(name, (_, step) => callTool(name, run.threadId, step), { repeat: name !== "email" });
    return bindToRun(durable, run)({ thread: run.threadId }, { toolCallId });
  };
  for (const id of approvedCalls(run)) await runTool(id, "refund");
  const { messages } = await historyFor(run, "openai");
  for (;;) {
    const reply = await openai.chat.completions.stream({ model: "script", messages }).finalMessage();
    const call = reply.tool_calls?.[0];
    if (call?.type !== "function") return;
    if (call.function.name === "refund") return run.interrupt(call.id, { reason: "approval", toolCallId: call.id });
    messages.push(reply, { role: "tool", tool_call_id: call.id, content: await runTool(call.id, call.function.name) });
  }
}

/** @type {(run: Run, hooks?: object) => Promise<unknown>} */
function withAiSdk(run, hooks) {
  const tools = toolNames.map((name) => [
    name,
    tool({
      inputSchema,
      needsApproval: name === "refund",
      execute: ({ thread }, /** @type {any} */ { step }) => callTool(name, thread, step),
    }),
  ]);
  return invokeAiSdk(run, streamText, {
    model: createOpenAI(provider).chat("script"),
    tools: Object.fromEntries(tools),
    stopWhen: stepCountIs(10),
    noRepeat: ["email"],
    ...hooks,
  });
}

/** @param {Run} run */
function withTanstack(run) {
  const tools = toolNames.map((name) =>
    toolDefinition({ name, description: name, inputSchema, needsApproval: name === "refund" }).server(
      ({ thread }, /** @type {any} */ { step }) => callTool(name, thread, step),
    ),
  );
  return invokeTanstack(run, chat, { adapter: openaiCompatibleText("script", provider), tools, noRepeat: ["email"] });
}

/** @param {Run} run */
async function job(run) {
  const { threadId: thread, input } = run;
  const parcels = await Promise.all(
    ["a", "b"].map((id) => run.step(`pack ${id}`, async (step) => Buffer.from(await callTool("pack", thread, step)))),
  );
  const failure = await run
    .step("reserve", async (step) => Promise.reject(new RangeError(await callTool("reserve", thread, step))))
    .catch(({ cause }) => cause.name === "RangeError" && cause.message);
  /** @type {unknown} */
  let received;
  if (input.waitsFor === "time") await run.sleep("rest", 8000);
  if (input.waitsFor === "message") received = await run.inbox("news", { waitMs: 8000 });
  if (input.waitsFor === "child") received = await run.call("label", { thread }, { agent: "js-child" });
  await run.step("ship", (step) => callTool("ship", thread, step, [parcels.map(String), failure, received]));
}

/** @param {Run} run */
const child = (run) => run.step("label", (step) => callTool("label", run.input.thread, step));

const fruits = ["apple", "pear", "plum"];

/** @type {(run: Run, input: unknown) => Promise<string>} */
const ship = (run, input) => run.step("ship", (step) => callTool("ship", run.threadId, step, input));

/** @type {(run: Run, fruit: string) => Promise<string>} */
const pack = (run, fruit) => run.step("pack", (step) => callTool(fruit, run.threadId, step));

/** @param {Run} run */
async function loop(run) {
  const parcels = [];
  for (const fruit of fruits) parcels.push(await pack(run, fruit));
  await ship(run, parcels);
}

/** @param {Run} run */
async function parallel(run) {
  await ship(run, await Promise.all(fruits.map((fruit) => pack(run, fruit))));
}

/** @param {Run} run */
async function refund(run) {
  if (!run.input.resume) return run.interrupt("ok", { reason: "approval" });
  await ship(run, await run.step("pay", (step) => callTool("pay", run.threadId, step)));
}

/**
 * The first turn saves a file that ends with a mark, and the second one ships it.
 * @param {Run} run
 */
async function withPrivateList(run) {
  const files = await run.recall("files");
  const [file] = /** @type {Array<{ url: string }>} */ (files.items);
  if (file) return void (await ship(run, await (await fetch(file.url)).text()));
  await run.step("scan", async (step) => {
    const content = `%PDF-1.7\n${" ".repeat(50_000)}${await callTool("scan", run.threadId, step)}`;
    files.save([{ url: `data:application/pdf;base64,${btoa(content)}` }]);
  });
}

/**
 * An agent without steps. A new host sends all its events again, and the log takes those that it lacks.
 * @param {Run} run
 */
async function* withEvents({ threadId }) {
  yield { type: "TEXT_MESSAGE_START", messageId: "m" };
  yield { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: "One moment." };
  await callTool("ship", threadId, { key: "none" });
  yield { type: "TEXT_MESSAGE_END", messageId: "m" };
}

const log = runlog([node], { holder: `js-${process.pid}`, leaseMs: 3000, takeoverMs: 86_400_000 });
const agents = {
  "js-steps": withSteps,
  "js-fetch": withDurableFetch,
  "ai-sdk": (/** @type {Run} */ run) => withAiSdk(run),
  "ai-sdk-hook": (/** @type {Run} */ run) => withAiSdk(run, { onToolExecutionEnd: () => callHook(run.threadId) }),
  tanstack: withTanstack,
  "js-job": job,
  "js-loop": loop,
  "js-parallel": parallel,
  "js-refund": refund,
  "js-list": withPrivateList,
  "js-events": withEvents,
};
await Promise.all([
  ...Object.entries(agents).map(([name, agent]) => log.serve(agent, { prefix: `${name}.` })),
  log.serve(child, { agent: "js-child" }),
]);
