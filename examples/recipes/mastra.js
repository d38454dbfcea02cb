// A Mastra agent with a request context, an approval, working memory and an inner agent.
//
//   npm install @mastra/core @mastra/memory @ai-sdk/openai zod
//   OPENAI_API_KEY=… RUNLOG_SERVER=http://127.0.0.1:4437 node mastra.js
//
// Mastra's reasoning, working memory and waiting call are kept with `run.recall`, so they follow an edit. Limits:
// - Mastra's context is the third argument of a durable tool.
// - The model gets the whole chat, and not `lastMessages`.
// - Working memory belongs to one thread, and readers see its updates as tool calls.
// - A tool that calls `suspend` or `requestContext.set` fails.
// - An approval that comes with or after a new message fails the run.
import process from "node:process";
import { createOpenAI } from "@ai-sdk/openai";
import { Agent } from "@mastra/core/agent";
import { Mastra } from "@mastra/core/mastra";
import { RequestContext } from "@mastra/core/request-context";
import { InMemoryStore } from "@mastra/core/storage";
import { createTool } from "@mastra/core/tools";
import { Memory } from "@mastra/memory";
import { runlog, StepFailed } from "@runlog/client";
import { bindToRun, durableTool, fetchFor, historyFor } from "@runlog/client/models";
import { z } from "zod";
/** @import { ServeContext } from "@runlog/client" */
/** @import { ToolStep } from "@runlog/client/models" */

// Mastra's context is the third argument of a durable tool.
const charge = durableTool("charge", ({ euros }, { key }, { requestContext }) => {
  return `Paid ${euros} euros to ${requestContext.get("tenant")}, receipt ${key}`; // give the key to your payment provider
});

const pricing = durableTool("pricing", async ({ question }, step, { requestContext }) => {
  const expert = new Agent({ id: "expert", name: "expert", instructions: "You know the prices.", ...modelFor(step) });
  return (await expert.generate(question, { requestContext: new RequestContext(requestContext.entries()) })).text;
});

/** @param {ServeContext} run @param {Memory} memory */
function deskFor(run, memory) {
  const tools = {
    charge: createTool({
      id: "charge",
      description: "Charges the customer",
      inputSchema: z.object({ euros: z.number() }),
      requireApproval: true,
      execute: executeFor(charge, run),
    }),
    pricing: createTool({
      id: "pricing",
      description: "Finds a price",
      inputSchema: z.object({ question: z.string() }),
      execute: executeFor(pricing, run),
    }),
  };
  return new Agent({ id: "desk", name: "desk", instructions: "You serve customers.", ...modelFor(run), tools, memory });
}

/** @param {ServeContext | ToolStep} owner */
function modelFor(owner) {
  // A new host builds the working memory again, by repeating its updates.
  const openai = createOpenAI({ fetch: fetchFor(owner, { mayRepeat: ["updateWorkingMemory"] }) });
  // With `store`, later turns would refer to items that OpenAI deletes after some time.
  const defaultOptions = { maxSteps: 20, providerOptions: { openai: { store: false } } };
  return { model: openai("gpt-5.5"), maxProcessorRetries: 0, defaultOptions };
}

/** @type {(tool: (args: any, context: any) => Promise<unknown>, run: ServeContext) => typeof tool} */
function executeFor(tool, run) {
  const bound = bindToRun(tool, run);
  const suspend = () => {
    throw new Error("A durable tool cannot suspend, because a new host skips it. Use requireApproval.");
  };
  const set = () => {
    throw new Error("A durable tool cannot change its requestContext, because a new host skips it. Return the value.");
  };
  return (args, context) => {
    const requestContext = Object.assign(new RequestContext(context.requestContext.entries()), { set, delete: set });
    return bound(args, { ...context, requestContext, agent: { ...context.agent, suspend } }).catch((error) => {
      throw (error instanceof StepFailed && error.cause) || error; // the model reads the tool's own words
    });
  };
}

/**
 * Returns the chat as Mastra's memory would have it: with reasoning, with its words for a denial, and without the
 * updates of the working memory.
 * @param {ServeContext} run
 * @param {any[]} replies in Mastra's own form
 */
async function messagesFor(run, replies) {
  /** @type {(message: { role: string, content: any[] }) => string} */
  const keyOf = ({ role, content }) =>
    role + content.map((part) => (part.type === "text" ? part.text : part.toolCallId)).join("");
  const unused = Map.groupBy(replies, keyOf);
  const { messages } = await historyFor(run, "mastra");
  // A history can lack its beginning, so equal replies are paired from the end.
  const newestFirst = messages.toReversed().flatMap((message) => {
    if (message.role === "system") return message;
    const { role, content } = unused.get(keyOf(message))?.pop() ?? message;
    for (const { output } of content)
      if (output?.value === '{"status":"denied"}') output.value = "Tool call was not approved by the user";
    const parts = content.filter((/** @type {any} */ part) => part.toolName !== "updateWorkingMemory");
    return parts.some((/** @type {any} */ part) => part.type !== "reasoning") ? { role, content: parts } : [];
  });
  return newestFirst.toReversed();
}

/**
 * Returns the decision with which Mastra continues the call that it holds. Without one, it begins from the chat.
 * @param {ServeContext} run
 * @param {string | undefined} callId
 */
function decisionAbout({ input, messages }, callId) {
  const canContinue = messages.at(-1)?.role !== "user";
  for (const { interruptId, payload } of input.resume ?? []) {
    if (payload?.approved && !(interruptId === callId && canContinue))
      throw new Error("Mastra cannot take an approval with or after a new message. Deny the call, and ask again.");
  }
  const found = canContinue && input.resume?.find((/** @type {any} */ one) => one.interruptId === callId);
  // A denial cannot undo a call that has run before a failure.
  const hasResult = messages.some((message) => message.role === "tool" && message.toolCallId === callId);
  return found && (found.payload?.approved || !hasResult) ? { approved: false, ...found.payload } : undefined;
}

/** @param {ServeContext} run */
async function agent(run) {
  const replies = await run.recall("mastra-replies", { partial: true });
  const state = await run.recall("mastra-state");
  let [workingMemory, heldCallId, ...snapshots] = state.items;

  // Mastra's storage lasts only for this run. It begins with what the branch has saved.
  const storage = new InMemoryStore();
  const workflows = await storage.getStore("workflows");
  for (const snapshot of snapshots) await workflows?.persistWorkflowSnapshot(snapshot);
  const memory = new Memory({
    storage,
    options: { lastMessages: false, workingMemory: { enabled: true, scope: "thread" } },
  });
  const thread = await memory.createThread({ threadId: run.threadId, resourceId: "user", metadata: { workingMemory } });
  const desk = new Mastra({ agents: { desk: deskFor(run, memory) }, storage }).getAgent("desk");

  const requestContext = new RequestContext();
  requestContext.set("tenant", run.metadata.tenant); // let only your server set it
  const options = {
    requestContext,
    memory: { thread: thread.id, resource: thread.resourceId },
    abortSignal: run.signal,
  };

  const decision = decisionAbout(run, heldCallId);
  const stream = decision
    ? await desk.resumeStream(decision, { ...options, runId: snapshots[0].runId })
    : await desk.stream(await messagesFor(run, replies.items), options);
  await stream.consumeStream();

  // These lines also run after a Stop or an error of the model.
  const messages = stream.messageList.get.all.aiV5.model();
  const turn = messages.slice(messages.findLastIndex(({ role }) => role === "user"));
  replies.save([...replies.items, ...turn.filter(({ role }) => role === "assistant")]);
  workingMemory = await memory.getWorkingMemory({ threadId: thread.id });
  const error = run.signal.reason ?? stream.error; // consumeStream hides both
  // After an error, the interrupt can reopen, and its next decision needs the same snapshots.
  if (!error) {
    heldCallId = stream.status === "suspended" ? (await stream.suspendPayload).toolCallId : null;
    snapshots = heldCallId
      ? JSON.parse(JSON.stringify((await workflows?.listWorkflowRuns({ status: "suspended" }))?.runs))
      : [];
  }
  state.save([workingMemory, heldCallId ?? null, ...snapshots]);

  if (error) throw error;
  if (!heldCallId) return;
  if (decision) await historyFor(run, "mastra"); // stores a denial that no request has had yet
  run.interrupt(heldCallId, { toolCallId: heldCallId, expects: "approval" });
}

await runlog(process.env.RUNLOG_SERVER ?? "http://127.0.0.1:4437").serve(agent);
