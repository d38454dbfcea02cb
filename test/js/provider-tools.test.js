// Tools that the provider runs itself. Whatever ends a reply, the provider accepts each later prompt. A finished tool
// stays as long as the text of its reply does. PROVIDER_SEEDS=200 plays more random chats.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { once } from "node:events";
import { after, before, describe, it } from "node:test";
import { createAnthropic } from "@ai-sdk/anthropic";
import { chat } from "@tanstack/ai";
import { jsonSchema, stepCountIs, streamText } from "ai";
import { runlog } from "@runlog/client";
import * as aiSdk from "@runlog/client/ai-sdk";
import * as models from "@runlog/client/models";
import * as tanstack from "@runlog/client/tanstack";
import { eventsOf } from "../../js/tests/hosts.js";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { random, startCluster, until } from "../../js/tests/stage.js";
import { Claude } from "./claude.js";
import { call, inTurn, text, unique } from "./scripted-model.js";
import { toolOf } from "./tanstack-agent.js";
import { say } from "./tanstack-features.js";
/** @import { Item, ProviderTool } from "./claude.js" */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
/** @type {{ log: typeof log, aiSdk: typeof aiSdk, models: typeof models }} */
let lastRelease;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
  const [index, oldAiSdk, oldModels] = await Promise.all(
    ["index", "ai-sdk", "models"].map(releasedPackage(cluster.dir)),
  );
  lastRelease = { log: index.runlog(cluster.urls), aiSdk: oldAiSdk, models: oldModels };
});
after(() => cluster.stop());
Object.assign(globalThis, { AI_SDK_LOG_WARNINGS: false });

const inputSchema = jsonSchema({ type: "object" });
const message = () => ({ id: unique("message"), role: "user", content: unique("question") });
const never = () => new Promise(() => {});

/** A thread, and the hosts of its runs. */
class Thread {
  id = crypto.randomUUID();
  runId = "";
  /** The package of the next host. */
  version = { log, aiSdk, models };
  /** Makes the present host give its run up. */
  release = new AbortController();

  /** @param {(run: any) => Promise<unknown>} agent */
  constructor(agent) {
    this.agent = agent;
  }

  /**
   * Returns the status of a new run.
   * @param {Record<string, unknown>} [input]
   */
  async turn(input = { messages: [message()] }) {
    ({ runId: this.runId } = await log.ask(input, { threadId: this.id }));
    return this.host();
  }

  async host() {
    this.release = new AbortController();
    const { done } = await this.version.log.record(this.agent, { runId: this.runId, signal: this.release.signal });
    return (await done).status;
  }

  stop = () => log.cancel(this.runId);

  /** @param {string} word */
  shows = (word) => until(word, async () => JSON.stringify(await eventsOf(log, this.runId)).includes(word));

  async toolHistory() {
    const url = `${cluster.urls[0]}/v1/runs/${this.runId}/tools?scope=thread`;
    return /** @type {any} */ (await (await fetch(url)).json()).toolCalls;
  }
}

/**
 * @param {any} run
 * @param {ChatWithClaude} chat
 */
function withAiSdk(run, { claude, look, maxSteps, version: { aiSdk } }) {
  const anthropic = createAnthropic({ apiKey: "none", baseURL: "http://127.0.0.1:1", fetch: claude.fetch });
  /** @type {any} */
  const tools = {
    web_search: anthropic.tools.webSearch_20250305({}),
    code_execution: anthropic.tools.codeExecution_20250825(),
    look: { inputSchema, execute: look },
    pay: { inputSchema, needsApproval: true, execute: () => "paid" },
    form: { inputSchema },
  };
  const model = anthropic("claude-sonnet-4-5");
  return aiSdk.invoke(run, streamText, { model, tools, stopWhen: stepCountIs(maxSteps), maxRetries: 0, steer: true });
}

/**
 * @param {any} run
 * @param {ChatWithClaude} chat
 */
async function withFetch(run, { claude, look, maxSteps, version }) {
  const { fetchFor, historyFor } = version.models;
  const fetch = fetchFor(run, { fetch: claude.fetch, retry: { attempts: 1 } });
  const model = "claude-sonnet-4-5";
  const { messages } = /** @type {any} */ (await historyFor(run, "anthropic", { model }));
  for (let step = 0; step < maxSteps; step++) {
    const body = JSON.stringify({ model, messages, stream: true });
    const response = await fetch("http://127.0.0.1:1/v1/messages", { method: "POST", body });
    const events = [...(await response.text()).matchAll(/^data: (.*)/gm)].map(([, data]) => JSON.parse(data));
    assert.equal(events.at(-1)?.type, "message_stop");
    const content = events.flatMap((event) => event.content_block ?? []).filter(({ type }) => type !== "text");
    const id = content.find(({ type }) => type === "tool_use")?.id;
    if (!id) return;
    const result = { type: "tool_result", tool_use_id: id, content: await run.tool(id, look) };
    messages.push({ role: "assistant", content }, { role: "user", content: [result] });
  }
}

class ChatWithClaude extends Thread {
  claude = new Claude();
  maxSteps = 5;
  /** @type {(() => unknown) | undefined} */
  duringLook;
  look = async () => (await this.duringLook?.(), "seen");

  /** @param {(run: any, chat: ChatWithClaude) => Promise<unknown>} framework */
  constructor(framework) {
    super((run) => framework(run, this));
    this.framework = framework;
  }

  /**
   * Returns the items of a reply that meets some trouble after its text.
   * @param {ProviderTool} tool
   * @param {() => unknown} trouble
   * @returns {Item[]}
   */
  cutOff = (tool, trouble) => [{ runs: tool }, "text", () => this.shows(this.claude.text).then(trouble)];

  /**
   * Returns a tool whose result can come in the next reply. For one of MCP, the SDK's provider throws at that result.
   * @param {ProviderTool} tool
   */
  deferrable = (tool) => (tool === "ticket" && this.framework === withAiSdk ? "search" : tool);

  /** Expects that nobody gets the results of the last reply. */
  withdraw() {
    this.claude.results.pop();
  }

  /** @param {object} decision */
  async resume(decision) {
    const { interrupts } = await log.history(this.id);
    return [{ interruptId: interrupts.at(-1)?.interruptId, ...decision }];
  }

  /**
   * Plays a scene, and then an ordinary turn.
   * @param {string} name
   * @param {ProviderTool} tool
   */
  async play(name, tool) {
    await scenes[name](this, tool);
    Object.assign(this, { maxSteps: 5, duringLook: undefined });
    assert.deepEqual([await this.turn(), this.claude.rejections, this.claude.replies], ["completed", [], []]);
    const kept = this.claude.results.flat().sort();
    const resultsIn = (/** @type {string} */ json) => [...new Set(json.match(/found_\w{8}/g))].sort();
    assert.deepEqual(resultsIn(this.claude.prompts.at(-1) ?? ""), kept, "the prompt");
    assert.deepEqual(resultsIn(JSON.stringify(await this.toolHistory())), kept, "the tool history");
  }

  /**
   * Plays a run whose model gives these replies.
   * @param {string} status
   * @param {import("./claude.js").Reply[]} replies
   */
  async expect(status, ...replies) {
    this.claude.replies = replies;
    assert.deepEqual([await this.turn(), this.claude.rejections], [status, []]);
  }
}

/** @typedef {Record<string, (chat: ChatWithClaude, tool: ProviderTool) => Promise<unknown>>} Scenes */

const besideLook = (/** @type {ProviderTool} */ tool) => [{ opens: tool }, { calls: "look" }];

/** @type {Scenes} */
const commonScenes = {
  "a result in the next reply": (chat, tool) =>
    chat.expect("completed", [{ runs: tool }, ...besideLook(chat.deferrable(tool))]),
  "an outage before the result": (chat, tool) => chat.expect("failed", besideLook(tool), 529),
  "the last step": (chat, tool) => Object.assign(chat, { maxSteps: 1 }).expect("completed", besideLook(tool)),
  "a paused turn": (chat, tool) => Object.assign(chat, { maxSteps: 1 }).expect("completed", [{ opens: tool }]),
  "a Stop before the result"(chat, tool) {
    chat.duringLook = () => chat.stop().then(never);
    return chat.expect("cancelled", besideLook(tool));
  },
  "a Stop after the result": (chat, tool) =>
    chat.expect("cancelled", [{ runs: tool }, ...chat.cutOff(tool, chat.stop)]),
  "a Stop after a result for the reply before": (chat, tool) =>
    chat.expect("cancelled", besideLook(chat.deferrable(tool)), chat.cutOff(tool, chat.stop)),
  "a Stop in a running tool": (chat, tool) =>
    chat.expect("cancelled", [{ opens: tool }, ...chat.cutOff(tool, chat.stop)]),
  async "a broken stream"(chat, tool) {
    const breakOff = () => assert.fail("the stream breaks");
    await chat.expect("failed", chat.cutOff(tool, breakOff));
    chat.withdraw();
  },
  async "a takeover"(chat, tool) {
    const leave = () => chat.release.abort();
    await chat.expect("released", besideLook(chat.deferrable(tool)), chat.cutOff(tool, leave));
    chat.withdraw();
    assert.equal(await chat.host(), "completed");
  },
};

/**
 * @param {object} decision
 * @param {boolean} hasMessage
 * @returns {Scenes[string]}
 */
const deciding = (decision, hasMessage) => async (chat, tool) => {
  await chat.expect("waiting", [{ opens: hasMessage ? tool : chat.deferrable(tool) }, { calls: "pay" }]);
  const input = { messages: hasMessage ? [message()] : [], resume: await chat.resume(decision) };
  assert.equal(await chat.turn(input), "completed");
};
const approval = { status: "resolved", payload: { approved: true } };

/** @type {Scenes} */
const scenes = {
  ...commonScenes,
  "an approval": deciding(approval, false),
  "an approval with a message": deciding(approval, true),
  "a denial": deciding({ status: "resolved", payload: { approved: false } }, false),
  "a message instead of a decision": deciding({ status: "cancelled" }, true),
  "an open tool of the frontend": (chat, tool) => chat.expect("completed", [{ opens: tool }, { calls: "form" }]),
  async "a steering message"(chat, tool) {
    const steering = message();
    chat.duringLook = () => {
      chat.duringLook = undefined;
      return log.ask({ messages: [steering] }, { threadId: chat.id, onBusy: "enqueue" });
    };
    const before = chat.claude.prompts.length;
    await chat.expect("completed", besideLook(chat.deferrable(tool)), [{ calls: "look" }]);
    const hasMessage = chat.claude.prompts.slice(before).map((prompt) => prompt.includes(steering.content));
    assert.deepEqual(hasMessage, [false, false, true]);
  },
};

/** @type {ProviderTool[]} */
const providerTools = ["search", "ticket", "program"];

for (const [host, agent, names] of /** @type {const} */ ([
  ["the AI SDK", withAiSdk, Object.keys(scenes)],
  ["the durable fetch", withFetch, Object.keys(commonScenes)],
])) {
  describe(`${host} with Claude`, { concurrency: 4 }, () => {
    for (const name of names) {
      it(name, async () => {
        const chat = new ChatWithClaude(agent);
        for (const tool of providerTools) await chat.play(name, tool);
      });
    }

    it("a host of the last release continues a run, and gets what a Stop has kept", async () => {
      const chat = new ChatWithClaude(agent);
      await scenes["a Stop after a result for the reply before"](chat, "ticket");
      const leave = () => chat.release.abort();
      await chat.expect("released", [{ runs: "ticket" }, { calls: "look" }], chat.cutOff("search", leave));
      chat.withdraw();
      chat.version = lastRelease;
      assert.equal(await chat.host(), "completed");
      await chat.play("a result in the next reply", "search");
    });

    it("a chat of level 18 keeps a result that has come in the next reply", async () => {
      const old = oldThreads("provider-tools-18")[`${host}: a result in the next reply`];
      await restoreThread(cluster, old);
      const chat = Object.assign(new ChatWithClaude(agent), { id: old.threadId });
      chat.claude.results = old.seen.results;
      await chat.play("a result in the next reply", "search");
    });

    for (let seed = 1; seed <= Number(process.env.PROVIDER_SEEDS ?? 2); seed++) {
      it(`random chat ${seed}`, async () => {
        const next = random(seed);
        const pick = /** @type {<T>(some: readonly T[]) => T} */ ((some) => some[Math.floor(next() * some.length)]);
        const chat = new ChatWithClaude(agent);
        const story = [];
        try {
          for (let turn = 0; turn < 6; turn++) {
            const [name, tool] = [pick(names), pick(providerTools)];
            story.push(`${name} (${tool})`);
            // Without the ordinary turn, one trouble directly follows another.
            await (turn < 5 && next() < 0.6 ? scenes[name](chat, tool) : chat.play(name, tool));
            Object.assign(chat, { maxSteps: 5, duringLook: undefined });
          }
        } catch (cause) {
          throw new Error(story.join(", "), { cause });
        }
      });
    }
  });
}

it("the AI SDK continues a chat in which the provider has rejected the prompt of an old release", async () => {
  const stuck = oldThreads("provider-tools")["a stuck chat"];
  await restoreThread(cluster, stuck);
  const chat = Object.assign(new ChatWithClaude(withAiSdk), { id: stuck.threadId });
  await chat.expect("completed");
});

describe("the AI SDK", () => {
  const search = (/** @type {object} */ more = {}) => call("search", {}, { providerExecuted: true, ...more });
  /** @type {any} */
  const tools = { search: { type: "provider", id: "test.search", args: {}, isProviderExecuted: true, inputSchema } };
  const typesIn = (/** @type {any[]} */ prompt) =>
    prompt.map(({ role, content }) => `${role}: ${content.map((/** @type {any} */ { type }) => type)}`);

  it("leaves an open call out of toModelMessages, with reasoning that nothing would follow", async () => {
    const reasoning = [
      { type: "reasoning-start", id: "r" },
      { type: "reasoning-delta", id: "r", delta: "hm" },
      { type: "reasoning-end", id: "r" },
    ];
    const model = inTurn([...reasoning, search()], text("answer"));
    const thread = new Thread((run) => aiSdk.invoke(run, streamText, { model, tools }));
    const converted = async () => typesIn(await aiSdk.toModelMessages(await log.history(thread.id)));
    await thread.turn();
    assert.deepEqual(await converted(), ["user: text", "assistant: reasoning,tool-call"]);
    await thread.turn();
    assert.deepEqual(await converted(), ["user: text", "user: text", "assistant: text"]);
  });

  it("gives a provider that refers to stored items an ordinary call after a Stop", async () => {
    const made = search({ providerMetadata: { openai: { itemId: "mcp_1" } } });
    const result = { type: "tool-result", toolCallId: made.toolCallId, toolName: "search", result: { hit: 1 } };
    const stop = () => thread.shows("half").then(thread.stop).then(never);
    const model = inTurn([made, result, ...text("half", stop)], text("answer"));
    const thread = new Thread((run) => aiSdk.invoke(run, streamText, { model, tools }));
    assert.deepEqual([await thread.turn(), await thread.turn()], ["cancelled", "completed"]);
    const { prompt } = model.doStreamCalls[1];
    assert.deepEqual(typesIn(prompt), ["user: text", "assistant: tool-call,text", "tool: tool-result", "user: text"]);
    assert.doesNotMatch(JSON.stringify(prompt), /mcp_1|providerExecuted/);
    assert.match(JSON.stringify(aiSdk.toUIMessages(await log.history(thread.id))), /"providerExecuted":true/);
  });
});

it("the durable fetch keeps a finished tool of OpenAI's Responses after a Stop", async () => {
  const item = (/** @type {string} */ id) => ({ id, type: "mcp_call", name: "ticket", arguments: "{}" });
  const events = [
    { type: "response.output_item.added", output_index: 0, item: item("mcp_1") },
    { type: "response.output_item.done", output_index: 0, item: { ...item("mcp_1"), output: "ticket 4711" } },
    { type: "response.output_item.added", output_index: 1, item: item("mcp_2") },
    { type: "response.output_text.delta", output_index: 2, delta: "half" },
  ];
  const provider = async () => {
    const lines = events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join("");
    void thread.shows("half").then(thread.stop);
    return new Response(new ReadableStream({ start: (out) => out.enqueue(Buffer.from(lines)) }));
  };
  /** @type {any[]} */
  let input = [];
  const thread = new Thread(async (run) => {
    ({ input } = /** @type {any} */ (await models.historyFor(run, "responses", { model: "gpt" })));
    if (input.length > 1) return;
    const body = JSON.stringify({ model: "gpt", input, stream: true });
    await (
      await models.fetchFor(run, { fetch: provider })("http://127.0.0.1:1/v1/responses", { method: "POST", body })
    ).text();
  });
  assert.deepEqual([await thread.turn(), await thread.turn()], ["cancelled", "completed"]);
  assert.deepEqual(
    input.filter(({ call_id }) => call_id).map(({ type, output }) => output ?? type),
    ["function_call", '{"output":"ticket 4711"}'],
  );
});

describe("TanStack AI", () => {
  /**
   * @param {string} toolCallName
   * @param {object} [metadata]
   */
  function chunksOfCall(toolCallName, metadata) {
    const toolCallId = crypto.randomUUID();
    return [
      { type: "TOOL_CALL_START", toolCallId, toolCallName, metadata },
      { type: "TOOL_CALL_ARGS", toolCallId, delta: "{}" },
      { type: "TOOL_CALL_END", toolCallId },
    ];
  }
  // TanStack's adapter for Anthropic sends a call only when it has its result.
  const searched = (result = "secret hit") =>
    chunksOfCall("web_search", { providerExecuted: true, anthropic: { result } });
  const stop = (/** @type {Thread} */ thread) => () => thread.shows("half").then(thread.stop).then(never);
  const maskMetadata = {
    onChunk(/** @type {unknown} */ _, /** @type {any} */ { metadata }) {
      if (metadata?.anthropic) metadata.anthropic.result = metadata.anthropic.result.replace("secret", "****");
    },
  };

  /**
   * Plays a first reply, and returns the status of its run and the prompt of the next turn. `recorded` has the outcome
   * of the first call in the tool history, and whether its result has the hit.
   * @param {(thread: Thread) => Array<object | (() => unknown)>} script
   */
  async function nextPromptAfter(script) {
    /** @type {any[][]} */
    const prompts = [];
    const adapter = {
      kind: "text",
      name: "scripted",
      model: "script",
      "~types": {},
      /** @param {any} options */
      async *chatStream({ messages }) {
        const isFirst = prompts.push(messages) === 1;
        for (const item of isFirst ? script(thread) : say(unique("answer"))) {
          if (typeof item === "function") await item();
          else yield item;
        }
        yield { type: "RUN_FINISHED", finishReason: isFirst ? "tool_calls" : "stop" };
      },
    };
    const tools = [toolOf("look", (_, { step }) => Promise.all([once(step.signal, "abort"), thread.stop()]))];
    /** @type {any} */
    const options = { adapter, tools, middleware: [maskMetadata], debug: false };
    const thread = new Thread((run) => tanstack.invoke(run, chat, options));
    const status = await thread.turn();
    assert.equal(await thread.turn(), "completed");
    assert.doesNotMatch(JSON.stringify([prompts, await log.history(thread.id)]), /secret/);
    const calls = prompts[1].flatMap(({ toolCalls }) => toolCalls ?? []);
    const nameOf = (/** @type {string} */ id) => calls.find((made) => made.id === id).function.name;
    const [search] = await thread.toolHistory();
    return {
      status,
      recorded: search && [search.outcome, JSON.stringify(search.result).includes("**** hit")],
      found: calls.flatMap(({ metadata }) => metadata?.anthropic?.result ?? []),
      results: prompts[1].flatMap(({ toolCallId }) => (toolCallId ? nameOf(toolCallId) : [])),
    };
  }

  it("gives a call of the provider no second result after a Stop in a tool", async () => {
    const outcome = await nextPromptAfter(() => [...searched(), ...chunksOfCall("look")]);
    assert.deepEqual(outcome, {
      status: "cancelled",
      recorded: ["succeeded", true],
      found: ["**** hit"],
      results: ["look"],
    });
  });

  it("keeps a call of the provider after a Stop in its reply, as middleware has passed it", async () => {
    const outcome = await nextPromptAfter((thread) => [
      ...searched(),
      ...chunksOfCall("look"),
      ...say("half"),
      stop(thread),
    ]);
    assert.deepEqual(outcome, { status: "cancelled", recorded: ["succeeded", true], found: ["**** hit"], results: [] });
  });

  it("keeps a call of the provider that is too large to be stored twice", async () => {
    const hit = "**** hit".padEnd(1_100_000);
    const outcome = await nextPromptAfter((thread) => [...searched(hit), ...say("half"), stop(thread)]);
    assert.deepEqual(outcome, { status: "cancelled", recorded: ["succeeded", false], found: [hit], results: [] });
  });

  it("withdraws a call of the provider after a failure", async () => {
    const outcome = await nextPromptAfter(() => [
      ...searched(),
      ...say("half"),
      () => assert.fail("the stream breaks"),
    ]);
    assert.deepEqual(outcome, { status: "failed", recorded: undefined, found: [], results: [] });
  });
});
