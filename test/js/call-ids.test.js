// Whatever ids a provider gives its calls, each call runs once and has its own result, and each prompt begins with the
// one before.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { chat } from "@tanstack/ai";
import { jsonSchema, stepCountIs, streamText, tool } from "ai";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as tanstack from "@runlog/client/tanstack";
import { testCluster } from "@runlog/client/testing";
import { provideBinary } from "../../js/tests/stage.js";
import { World, assertEachBeginsWithTheLast, fresh } from "./comparison.js";
import { call, scripted, text } from "./scripted-model.js";
import { toolOf } from "./tanstack-agent.js";
import { say } from "./tanstack-features.js";

/** @type {import("@runlog/client/testing").TestCluster} */
let cluster;
const alive = setInterval(() => {}, 1000);
provideBinary();
before(async () => void (cluster = await testCluster()));
after(() => (clearInterval(alive), cluster.stop()));

/**
 * `next` returns the calls that reply to a prompt.
 * @type {Record<string, (run: any, next: (prompt: any[]) => Array<{ toolCallId: string, name: string, input: object }>,
 *   execute: (input: any, context: any) => string) => Promise<unknown>>}
 */
const agents = {
  "the AI SDK"(run, next, execute) {
    const inputSchema = jsonSchema({ type: "object" });
    /** @type {any} */
    const tools = {
      search: { type: "provider", id: "test.search", args: {}, isProviderExecuted: true, inputSchema },
      look: tool({ inputSchema, execute }),
      pay: tool({ inputSchema, execute, needsApproval: true }),
    };
    const model = scripted((prompt) => [
      ...text("so"),
      ...next(prompt).flatMap(({ toolCallId, name, input }) =>
        name === "search"
          ? [
              call(name, input, { toolCallId, providerExecuted: true }),
              { type: "tool-result", toolCallId, toolName: name, result: input },
            ]
          : [call(name.replace("look", "Look"), input, { toolCallId })],
      ),
    ]);
    /** @type {(failure: any) => Promise<any>} */
    const repairToolCall = async ({ toolCall: { type, toolCallId, input } }) => ({
      type,
      toolCallId,
      toolName: "look",
      input,
    });
    return aiSdk.invoke(run, streamText, { model, tools, repairToolCall, stopWhen: stepCountIs(9) });
  },
  "TanStack AI"(run, next, execute) {
    async function* chatStream(/** @type {any} */ { messages, runId, threadId }) {
      const calls = next(
        messages.map((/** @type {any} */ { role, content, toolCallId, toolCalls }) => ({
          role,
          content,
          toolCallId,
          calls: toolCalls?.map((/** @type {any} */ made) => ({ toolCallId: made.id, ...made.function })),
        })),
      );
      yield* say(fresh());
      for (const { toolCallId, name, input } of calls) {
        yield {
          type: "TOOL_CALL_START",
          toolCallId,
          toolCallName: name,
          ...(name === "search" && { metadata: { providerExecuted: true } }),
        };
        yield* [
          { type: "TOOL_CALL_ARGS", toolCallId, delta: JSON.stringify(input) },
          { type: "TOOL_CALL_END", toolCallId },
        ];
      }
      yield { type: "RUN_FINISHED", runId, threadId, finishReason: calls.length > 0 ? "tool_calls" : "stop" };
    }
    const tools = [toolOf("look", execute), toolOf("pay", execute, { needsApproval: true })];
    return tanstack.invoke(
      run,
      chat,
      /** @type {any} */ ({
        adapter: { kind: "text", name: "scripted", model: "script", "~types": {}, chatStream },
        tools,
        debug: false,
      }),
    );
  },
};

/**
 * Returns the ids in a prompt of either framework.
 * @param {any[]} prompt
 */
function idsIn(prompt) {
  const parts = (/** @type {string} */ role) =>
    prompt
      .filter((message) => message.role === role)
      .flatMap((message) => message.calls ?? (Array.isArray(message.content) ? message.content : message));
  const [calls, results] = [parts("assistant").filter(({ type }) => type !== "tool-result"), parts("tool")].map((all) =>
    all.flatMap(({ toolCallId }) => toolCallId ?? []),
  );
  return { calls, results };
}

/** The replies to each of two user messages. The provider runs `search`, and `pay` needs an approval. */
const script = [["look", "search"], ["search", "pay"], ["pay", "look", "pay"], ["look"], []];
const signature = "x/+=".repeat(500);

/** @type {Record<string, (turn: number, at: number) => string>} */
const ids = {
  "long ids": (turn, at) => `call_${signature}${turn}.${at}`,
  "ids around the limit": (turn, at) => `${"é".repeat(496 + 2 * turn)}${at}`,
  "the same ids in each answer": (_, at) => `functions.x:${at}`,
  "the same long ids in each answer": (_, at) => signature + at,
  "no ids": () => "",
};

for (const [framework, agent] of Object.entries(agents)) {
  describe(framework, { concurrency: 4 }, () => {
    for (const [kind, idOf] of Object.entries(ids))
      for (const dies of /^(long|the same) ids/.test(kind) ? [false, true] : [false]) {
        it(`${kind}${dies ? ", with takeovers" : ""}`, async () => {
          const world = new World(cluster.url, dies ? "a death after each record" : "one host", {
            name: kind,
            parallel: true,
          });
          const log = /** @type {import("@runlog/client").Runlog} */ (world.log);
          const threadId = fresh();
          const answers = [...script, ...script, []].map((names, turn) =>
            names.map((name, at) => ({ toolCallId: idOf(turn, at), name, input: { n: `${turn}.${at}` } })),
          );
          let questions = 0;
          for (const content of ["One", "Two", "Three"]) {
            for (
              let input = /** @type {any} */ ({ messages: [{ id: fresh(), role: "user", content }] });
              input.resume?.length !== 0 && questions < 20;
            ) {
              await world.host(
                (await log.ask(input, { threadId })).runId,
                async (run, witness) =>
                  void (await agent(
                    run,
                    (prompt) => answers[witness.prompt({ prompt }).turn],
                    ({ n }, { step }) => (witness.effect("did", n, step), `did ${n}`),
                  )),
              );
              const pending = (await log.history(threadId)).interrupts.filter(({ status }) => status === "pending");
              questions += pending.length;
              input = {
                messages: [],
                resume: pending.map(({ interruptId }) => ({
                  interruptId,
                  status: "resolved",
                  payload: { approved: true },
                })),
              };
            }
          }
          const { prompts, results, effects } = world.report(null);
          const own = answers.flat().filter(({ name }) => name !== "search");
          assert.deepEqual(results.filter(Boolean), []);
          assertEachBeginsWithTheLast(prompts);
          assert.deepEqual(
            [effects, questions],
            [own.map(({ input }) => `did "${input.n}"`), own.filter(({ name }) => name === "pay").length],
          );
          assert.deepEqual(
            JSON.stringify(prompts.at(-1))
              .match(/did [\d.]+/g)
              ?.sort(),
            own.map(({ input }) => `did ${input.n}`),
          );
          const sent = answers.flat().map(({ toolCallId }) => toolCallId);
          const back = idsIn(prompts.at(-1).prompt);
          assert.equal(new Set(back.calls).size, sent.length);
          assert.deepEqual(
            back.results.sort(),
            back.calls.filter((_, i) => answers.flat()[i].name !== "search").sort(),
          );
          if (new Set(sent).size === sent.length) assert.deepEqual(back.calls, sent);
        });
      }
  });
}
