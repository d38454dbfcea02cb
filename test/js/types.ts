// Programs that must compile: they use the package together with the types of related packages.
import type { LockStore } from "@tanstack/ai/locks";
import type { RunStore, StreamChunk, StreamDurability } from "@tanstack/ai";
import {
  type ChatInit,
  type LanguageModel,
  type UIMessage,
  Output,
  ToolLoopAgent,
  jsonSchema,
  stepCountIs,
  streamText,
  tool,
} from "ai";
import { type Outcome, RunlogError, StepFailed, runlog } from "@runlog/client";
import { agentEvents, chatTransport, invoke, toModelMessages, toUIMessages } from "@runlog/client/ai-sdk";
import { runlogPersistence } from "@runlog/client/tanstack";

const log = runlog(["http://127.0.0.1:4437"], { leaseMs: 5000, onRetry: (error) => console.warn(error.code) });

export async function record(
  chunks: AsyncIterable<StreamChunk>,
  answer: ReturnType<typeof streamText>,
): Promise<Outcome> {
  await log.record(chunks, { threadId: "chat" });
  const run = await log.record(({ runId, signal }) => {
    signal.throwIfAborted();
    return agentEvents(answer.toUIMessageStream(), runId);
  });
  for await (const { offset, event } of log.tail(run.runId)) console.log(offset.toFixed(), event.type, event.delta);
  return run.done.catch((error: unknown) => {
    throw error instanceof RunlogError ? error.problem : error;
  });
}

export const stepped = log.serve(async (run) => {
  const { rows } = await run.step("query", async (step) => ({ rows: [step.attempt] }));
  const sent: number | string = await run.tool("c1", (step) => step.step("send", () => rows[0]), { repeat: false });
  run.interrupt("ok?", { message: `${sent}` });
  await run.step("show", (step) =>
    step.emit({ type: "CUSTOM", name: "n", value: 1 }, { type: "STATE_SNAPSHOT", snapshot: {} }),
  );
});

export const ending = log.serve(async (run) => {
  await run.defer("refund", { order: 1 }, { agent: "refunds", on: ["cancelled", "lost"] });
  try {
    await run.step("pay", ({ signal }) => fetch("http://bank", { signal }), {
      timeoutMs: 5000,
      retry: { attempts: 3, when: (error) => error.status !== 402 },
    });
    await run.call("ship", {}, { timeoutMs: 5000 });
  } catch (error) {
    if (error instanceof StepFailed && error.cause.status === 402)
      await log.retry(error.runId ?? run.runId, { force: run.callerStatus === "failed" });
  }
  // @ts-expect-error: a run that is running has not ended
  await run.defer("early", {}, { on: ["running"] });
});

const tools = {
  pay: tool({
    inputSchema: jsonSchema<{ sum: number }>({}),
    execute: ({ sum }, { step }) => ({ sum, key: step?.key.toUpperCase() }),
  }),
};

export function invoked(model: LanguageModel) {
  void log.serve((run) => invoke(run, streamText, { model }));
  return log.serve(async (run) => {
    const result = await invoke(run, streamText, {
      model,
      tools,
      stopWhen: stepCountIs(5),
      noRepeat: ["pay"],
      toolTimeoutMs: 5000,
      onStepFinish: ({ staticToolCalls }) => void staticToolCalls[0].input.sum.toFixed(),
    });
    (await result.staticToolResults)[0].output.sum.toFixed();
    const typed = await invoke(run, streamText, {
      model,
      output: Output.object({ schema: jsonSchema<{ n: number }>({}) }),
      messages: await toModelMessages(await run.history(), { tools }),
    });
    (await typed.output).n.toFixed();
    (await (await invoke(run, new ToolLoopAgent({ model, tools }))).staticToolResults)[0].output.sum.toFixed();
    // @ts-expect-error: there is no such tool
    await invoke(run, streamText, { model, tools, noRepeat: ["buy"] });
  });
}

export const chat: ChatInit<UIMessage> = {
  transport: chatTransport(log),
  messages: toUIMessages(await log.history("chat")),
};

const persistence = runlogPersistence(log);
export const runs: RunStore = persistence.stores.runs;
export const locks: LockStore = persistence.locks;
export const durability: StreamDurability = persistence.durability(new Request("http://app/chat"));

// @ts-expect-error: text is not an event
void log.record(["text"]);
// @ts-expect-error: there is no such option
void log.record([], { threadID: "chat" });
