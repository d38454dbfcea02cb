// invoke with `steer`, and waits inside the tools of the AI SDK. transport.test.js has what a frontend shows of them.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { Output, ToolLoopAgent, jsonSchema, stepCountIs, streamText, tool } from "ai";
import * as ai6 from "ai-6";
import { runlog } from "@runlog/client";
import { invoke } from "@runlog/client/ai-sdk";
import { eventsOf } from "../../js/tests/hosts.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { call, inTurn, text, unique } from "./scripted-model.js";

/** @typedef {import("@runlog/client").ServeContext} Run */

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let log;
/** @type {Array<() => Promise<unknown>>} */
const hosts = [];
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
});
afterEach(() => Promise.all(hosts.splice(0).map((close) => close())));
after(() => cluster.stop());

const inputSchema = /** @type {import("ai").Schema<any>} */ (jsonSchema({ type: "object" }));
const stopWhen = stepCountIs(10);
const never = () => new Promise(() => {});
/** @param {(input: any, step: import("@runlog/client").Step) => unknown} execute */
const toolOf = (execute) =>
  tool({ inputSchema, execute: (input, { step }) => execute(input, /** @type {any} */ (step)) });

/**
 * Starts a host, and returns the function that ends it.
 * @param {string} prefix
 * @param {(run: Run) => unknown} agent
 * @param {import("@runlog/client").ServeOptions} [options]
 */
function serve(prefix, agent, options) {
  const host = runlog(cluster.urls);
  const serving = host.serve(agent, { prefix, onEnd() {}, ...options });
  const close = () => host.close().then(() => serving);
  hosts.push(close);
  return close;
}

const said = (/** @type {unknown} */ content, role = "user") => ({ id: unique("m"), role, content });
/**
 * @param {string} threadId
 * @param {Array<string | object>} messages
 */
const say = async (threadId, ...messages) =>
  (
    await log.ask(
      { messages: messages.map((m) => (typeof m === "string" ? said(m) : m)) },
      { threadId, onBusy: "enqueue" },
    )
  ).runId;
const endOf = (/** @type {string} */ runId) =>
  until("the end of the run", () => log.run(runId).then((run) => (run?.ended ? run : undefined)));

/**
 * Has the first word of each text, and the type of each other part.
 * @param {any[]} prompt
 */
const gist = (prompt) =>
  prompt
    .map(({ content }) =>
      typeof content === "string"
        ? content
        : content.map((/** @type {any} */ part) => part.text?.split(" ")[0] ?? part.type).join("+"),
    )
    .join();
const prompts = (/** @type {ReturnType<typeof inTurn>} */ model) =>
  model.doStreamCalls.map(({ prompt }) => gist(prompt));
const transcript = async (/** @type {string} */ threadId) =>
  (await log.history(threadId)).messages
    .map(({ role, content }) => (role === "tool" ? "tool-result" : (content?.split(" ")[0] ?? "tool-call")))
    .join();
const outputs = (/** @type {ReturnType<typeof inTurn>} */ model) =>
  /** @type {any[]} */ (model.doStreamCalls.at(-1)?.prompt ?? [])
    .flatMap(({ role, content }) => (role === "tool" ? content : []))
    .map(({ output }) => output.value);

describe("steer", () => {
  /** @type {Record<string, (run: Run, settings: any) => Promise<unknown>>} */
  const ways = {
    streamText: (run, settings) => invoke(run, streamText, { ...settings, steer: true }),
    ToolLoopAgent: (run, settings) => invoke(run, new ToolLoopAgent(settings), { steer: true }),
    version6: (run, settings) =>
      invoke(run, /** @type {any} */ (ai6.streamText), {
        ...settings,
        model: Object.assign(settings.model, { specificationVersion: "v3" }),
        steer: true,
      }),
  };
  for (const [name, way] of Object.entries(ways)) {
    it(`${name}: each later prompt has a message once, at its position`, async () => {
      const model = inTurn(
        [call("look", { says: ["Two", "Three"] })],
        [call("look", { says: [] })],
        [call("look", { says: ["Four"] })],
        text("a", () => say(name, "Five")),
        text("b"),
      );
      const look = toolOf(async ({ says }) => {
        for (const content of says) await say(name, content);
      });
      const first = await say(name, "One");
      serve(name, (run) => way(run, { model, tools: { look }, stopWhen }));
      const whole = "One,tool-call,tool-result,Two,Three,tool-call,tool-result,tool-call,tool-result,Four,a,Five";
      await until("the last answer", async () => (await transcript(name)) === `${whole},b`);
      assert.deepEqual(
        prompts(model),
        [1, 5, 7, 10, 12].map((length) => whole.split(",").slice(0, length).join()),
      );
      assert.deepEqual(
        model.doStreamCalls[4].prompt.slice(0, 10).map(({ role }) => role),
        model.doStreamCalls[3].prompt.map(({ role }) => role),
      );
      assert.deepEqual(
        /** @type {any[]} */ ((await log.thread(name)).runs).map(({ takenBy }) => takenBy),
        [undefined, first, first, first, undefined],
      );
    });
  }

  for (const [first, second] of [
    [true, true],
    [true, false],
    [false, true],
  ]) {
    it(`a new host repeats the prompt, with steer ${first} and then ${second}`, async () => {
      const id = `moved-${first}-${second}`;
      const model = inTurn([call("look")], text("half", never), text("a"), text("b"));
      const agent = (/** @type {boolean} */ steer) => (/** @type {Run} */ run) =>
        invoke(run, streamText, { model, tools: { look: toolOf(() => say(id, "Two")) }, stopWhen, steer });
      await say(id, "One");
      const close = serve(id, agent(first));
      await until("the half answer", async () => (await transcript(id)).endsWith("half"));
      await close();
      serve(id, agent(second));
      const whole = first ? "One,tool-call,tool-result,Two,a" : "One,tool-call,tool-result,a,Two,b";
      await until("the last answer", async () => (await transcript(id)) === whole);
      assert.deepEqual(model.doStreamCalls[2].prompt, model.doStreamCalls[1].prompt);
    });
  }

  it("keeps the message if the run fails", async () => {
    const model = inTurn(new Error("no credit"), text("a"));
    const first = await say("fails", "One");
    await say("fails", "Two");
    serve("fails", (run) => invoke(run, streamText, { model, steer: true }));
    assert.equal((await endOf(first)).status, "failed");
    await endOf(await say("fails", "Three"));
    assert.deepEqual(prompts(model), ["One,Two", "One,Two,Three"]);
  });

  it("gives the message to a second invoke, if the agent catches the failure", async () => {
    const model = inTurn(new Error("no credit"), text("a"));
    const first = await say("spare", "One");
    await say("spare", "Two");
    serve("spare", (run) =>
      invoke(run, streamText, { model, steer: true }).catch(() => invoke(run, streamText, { model, steer: true })),
    );
    await endOf(first);
    assert.deepEqual([prompts(model), await transcript("spare")], [["One,Two", "One,Two"], "One,Two,a"]);
  });

  it("takes only what is new in an input with the whole conversation, also files", async () => {
    const model = inTurn([...text("plan"), call("look")], text("a"));
    const image = said([
      { type: "text", text: "Two" },
      { type: "image", source: { type: "data", value: "AQL/", mimeType: "image/png" } },
    ]);
    const look = toolOf(async () => [
      await say("whole", ...(await log.history("whole")).messages, image),
      await say("whole", image),
      await say("whole"),
    ]);
    const first = await say("whole", "One");
    serve("whole", (run) => invoke(run, streamText, { model, tools: { look }, stopWhen, steer: true }));
    await endOf(first);
    assert.deepEqual(prompts(model), ["One", "One,plan+tool-call,tool-result,Two+file"]);
  });

  it("shows the message to prepareStep, which can shorten the prompt", async () => {
    const model = inTurn([call("look")], [call("rest")], text("a"));
    const prepareStep = (/** @type {any} */ { messages, stepNumber }) =>
      stepNumber === 1 ? { messages: messages.slice(-1) } : { messages: undefined };
    const first = await say("short", "One");
    serve("short", (run) =>
      invoke(run, streamText, {
        model,
        tools: { look: toolOf(() => say("short", "Two")), rest: toolOf(() => 1) },
        stopWhen,
        prepareStep,
        steer: true,
      }),
    );
    await endOf(first);
    assert.deepEqual(prompts(model), ["One", "Two", "Two,tool-call,tool-result"]);
  });

  it("puts the message behind the result of a call that no tool handles", async () => {
    const model = inTurn([() => say("invalid", "Two"), call("unknown")], text("a"));
    const first = await say("invalid", "One");
    serve("invalid", (run) =>
      invoke(run, streamText, { model, tools: { look: toolOf(() => 1) }, stopWhen, steer: true }),
    );
    await endOf(first);
    const order = (await eventsOf(log, first)).flatMap(({ type, name }) =>
      type === "TOOL_CALL_RESULT" ? type : (name ?? []),
    );
    assert.deepEqual(order, ["TOOL_CALL_RESULT", "runlog.taken"]);
  });

  it("is true or false", async () => {
    const { done } = await log.record((run) =>
      invoke(run, streamText, { model: inTurn(), steer: /** @type {any} */ ("yes") }),
    );
    assert.match(String((await done).error), /steer must be true or false/);
  });
});

describe("inside a tool", () => {
  it("a sleep ends at its time, also on a new host", async () => {
    const model = inTurn([call("nap")], text("a"));
    /** @type {number[]} */
    const began = [];
    let isFirst = true;
    const nap = toolOf(async (_, step) => {
      const start = await step.step("now", () => Date.now());
      const slept = step.sleep("nap", 300);
      began.push(start);
      await (isFirst ? never() : slept);
      return Date.now() - start >= 300;
    });
    const agent = (/** @type {Run} */ run) => invoke(run, streamText, { model, tools: { nap }, stopWhen });
    const runId = await say("nap", "One");
    const close = serve("nap", agent);
    await until("the sleep", () => began.length > 0);
    await close();
    isFirst = false;
    serve("nap", agent);
    assert.deepEqual([(await endOf(runId)).status, outputs(model), began], ["completed", [true], [began[0], began[0]]]);
  });

  it("a cancel ends a long sleep", async () => {
    let sleeps = false;
    const runId = await say("week", "One");
    const nap = toolOf((_, step) => ((sleeps = true), step.sleep("nap", 7 * 86_400_000)));
    serve("week", (run) => invoke(run, streamText, { model: inTurn([call("nap")]), tools: { nap }, stopWhen }));
    await until("the sleep", () => sleeps);
    await log.cancel(runId, { withinMs: 600_000 });
    assert.equal((await endOf(runId)).status, "cancelled");
  });

  it("an inbox waits for the user, and the next turn has the message behind the result", async () => {
    const model = inTurn([call("listen")], text("a"), text("b"));
    let listens = false;
    const listen = toolOf(
      async (_, step) => ((listens = true), await step.inbox("reply", { waitMs: Infinity }))[0].messages[0].content,
    );
    const runId = await say("listen", "One");
    serve("listen", (run) => invoke(run, streamText, { model, tools: { listen }, stopWhen }));
    await until("the tool", () => listens);
    await say("listen", "Two");
    await endOf(runId);
    await endOf(await say("listen", "Three"));
    assert.deepEqual([outputs(model), prompts(model).at(-1)], [["Two"], "One,tool-call,tool-result,Two,a,Three"]);
  });

  it("calls get the text, the output or the failure of other agents, with one slot and a new host", async () => {
    const kinds = ["text", "typed", "broken"];
    const model = inTurn(
      kinds.map((kind) => call("delegate", { kind })),
      text("a"),
    );
    const delegate = toolOf(({ kind }, step) => step.call("child", { messages: [said(kind)] }));
    const json = [
      { type: "text-start", id: "0" },
      { type: "text-delta", id: "0", delta: '{"n":1}' },
      { type: "text-end", id: "0" },
    ];
    let isFirst = true;
    let children = 0;
    /** @param {Run} run */
    function agent(run) {
      if (!run.callerRunId) return invoke(run, streamText, { model, tools: { delegate }, stopWhen });
      if (isFirst) return (children++, never());
      const kind = run.messages[0].content;
      if (kind === "typed")
        return invoke(run, streamText, { model: inTurn(json), output: Output.object({ schema: inputSchema }) });
      return invoke(run, streamText, { model: inTurn(kind === "text" ? text("found") : new Error("no credit")) });
    }
    const runId = await say("lead", "One");
    const close = serve("lead", agent, { concurrency: 3 });
    await until("three children", () => children === 3);
    await close();
    isFirst = false;
    serve("lead", agent, { concurrency: 1 });
    assert.equal((await endOf(runId)).status, "completed");
    const [found, typed, broken] = outputs(model);
    assert.deepEqual([found.split(" ")[0], typed, model.doStreamCalls.length], ["found", { n: 1 }, 2]);
    assert.match(broken, /failed/);
    assert.equal(
      (await (await fetch(`${cluster.urls[0]}/v1/runs?callerRunId=${runId}&consistency=linearizable`)).json()).runs
        .length,
      3,
    );
  });

  it("a step is tried again with its key, and the model gets only the last outcome", async () => {
    const model = inTurn([call("fetch", { failures: 2 }), call("fetch", { failures: 9 })], text("a"));
    /** @type {string[]} */
    const keys = [];
    const fetchTool = toolOf(({ failures }, step) =>
      step.step(
        "request",
        ({ key }) => {
          keys.push(key);
          const attempt = keys.filter((other) => other === key).length;
          if (attempt <= failures) throw Object.assign(new Error(`busy ${attempt}`), { retryAfterMs: 1 });
          return `ok ${attempt}`;
        },
        { retry: { attempts: 3, delayMs: 3_600_000 } },
      ),
    );
    const runId = await say("again", "One");
    serve("again", (run) => invoke(run, streamText, { model, tools: { fetch: fetchTool }, stopWhen }));
    await endOf(runId);
    assert.deepEqual(
      [outputs(model), await transcript("again")],
      [["ok 3", "Error: busy 3"], "One,tool-call,tool-result,tool-result,a"],
    );
  });
});
