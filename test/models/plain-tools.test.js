// Tools that are not durable, and libraries that ignore their fetch. In plain-tools.json, a conversation has
// `requests`, and the `results` that the visible calls must have at its end. A request has a `prompt`, and its reply
// has `calls`. A call is "ID ORDER", a result "ID TEXT", and the id "-" stands for none. `forms` has the fields of a
// result as they are `sent`, and its stored `content`.
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { cluster, mock, play } from "./stage.js";
import { runlog } from "@runlog/client";
import { fetchFor, historyFor } from "@runlog/client/models";
import { boundTool } from "./bound-tool.js";

const { conversations, forms } = JSON.parse(readFileSync(new URL("plain-tools.json", import.meta.url), "utf8"));
const paths = {
  openai: "chat/completions",
  responses: "responses",
  anthropic: "messages",
  gemini: "m:generateContent",
};
const lists = { openai: "messages", responses: "input", anthropic: "messages", gemini: "contents" };
const answered = ["user Go", "call c0 A", "result c0 a"];

const split = (line) =>
  /(\S+) (.*)/
    .exec(line)
    .slice(1)
    .map((word) => (word === "-" ? undefined : word));

/** Sends prompts in one format. Its tool may repeat, and has a new name, because some tests make it durable. */
class Requests {
  static #count = 0;
  /** By their calls. Each host must send a request to the same address. */
  #scripts = {};
  tool = `ship${Requests.#count++}`;

  constructor(format = "openai", durableFetchFor = fetchFor) {
    this.format = format;
    this.fetchFor = durableFetchFor;
  }

  send(place, { prompt, fields, ...rest }) {
    const groups = [];
    for (const [kind, text] of prompt.map(split)) {
      if (groups.at(-1)?.kind !== kind) groups.push({ kind, parts: [] });
      groups.at(-1).parts.push(this.#partOf(kind, text, fields));
    }
    return this.sendAsItIs(
      place,
      groups.flatMap((group) => this.#messagesOf(group)),
      rest,
    );
  }

  async sendAsItIs(place, prompt, { calls = [], silent } = {}) {
    const { url } = (this.#scripts[calls.join()] ??= mock.script({
      turns: [{ text: "Reply {n}", calls: calls.map((line) => this.#callOf(line)) }],
    }));
    const body = JSON.stringify({ model: "m", [lists[this.format]]: prompt });
    const send = this.fetchFor(place, { silent, mayRepeat: [this.tool] });
    const response = await send(`${url}/${paths[this.format]}`, { method: "POST", body });
    assert.equal(response.status, 200, await response.text());
  }

  #callOf(line) {
    const [id, order] = split(line);
    return { id, name: this.tool, args: { order } };
  }

  #partOf(kind, line, fields) {
    if (kind === "user" || kind === "reply")
      return this.format === "gemini" ? { text: line } : { type: "text", text: line };
    const [id, text] = split(line);
    const { name, args } = this.#callOf(line);
    const called = { name, arguments: JSON.stringify(args) };
    const [call, result] = {
      openai: [
        { id, type: "function", function: called },
        { role: "tool", tool_call_id: id, content: text, ...fields },
      ],
      responses: [
        { type: "function_call", call_id: id, ...called },
        { type: "function_call_output", call_id: id, output: text, ...fields },
      ],
      anthropic: [
        { type: "tool_use", id, name, input: args },
        { type: "tool_result", tool_use_id: id, content: text, ...fields },
      ],
      gemini: [
        { functionCall: { id, name, args } },
        { functionResponse: { id, name, response: { output: text }, ...fields } },
      ],
    }[this.format];
    return kind === "call" ? call : result;
  }

  #messagesOf({ kind, parts }) {
    const role = kind === "user" || kind === "result" ? "user" : "assistant";
    if (this.format === "gemini") return { role: role.replace("assistant", "model"), parts };
    if (this.format === "anthropic" || kind === "user" || kind === "reply") return { role, content: parts };
    return this.format === "openai" && kind === "call" ? { role, tool_calls: parts } : parts;
  }
}

const resultsOf = ({ messages }) =>
  messages
    .flatMap(({ toolCalls = [] }) => toolCalls)
    .map(({ id }) => messages.find(({ toolCallId }) => toolCallId === id)?.content ?? null);
const resultEvents = ({ events }) => events.filter(({ type }) => type === "TOOL_CALL_RESULT");

/** Returns a function that counts the warnings of a test that match. */
function warningsOf(t, pattern) {
  const { mock: warn } = t.mock.method(console, "warn", () => {});
  return () => warn.calls.filter((call) => pattern.test(call.arguments[0])).length;
}

/** Gives a run to new hosts until one does not stop. */
async function toEnd(agent) {
  let run = await play(agent);
  while (!["completed", "failed"].includes(run.status)) run = await play(agent, { runId: run.runId });
  assert.equal(run.status, "completed", run.error);
  return run;
}

/** Returns a function that plays a turn, and returns the run with the messages of the thread. */
function newThread() {
  const threadId = crypto.randomUUID();
  return async (agent, input = { messages: [{ id: crypto.randomUUID(), role: "user", content: "Go" }] }) => {
    const run = await play(agent, { threadId, input });
    assert.ifError(run.error);
    return { ...run, ...(await (await fetch(`${cluster.url}/v1/threads/${threadId}/transcript`)).json()) };
  };
}

for (const [name, { only, requests, results }] of Object.entries(conversations)) {
  for (const format of only ? [only] : Object.keys(paths)) {
    it(`${name}, in ${format}, with a new host after each request`, async () => {
      const sender = new Requests(format);
      const run = await toEnd(async (run, stop) => {
        for (const [at, request] of requests.entries()) {
          await sender.send(run, request);
          if (at + 1 === run.epoch) await stop();
        }
      });
      assert.deepEqual([resultsOf(run), resultEvents(run).length], [results, results.filter(Boolean).length]);
    });
  }

  it(`${name}, and each new host skips the steps with the calls`, async () => {
    const sender = new Requests("gemini");
    const run = await toEnd(async (run, stop) => {
      for (const [at, request] of requests.entries()) {
        await run.step("ask", (step) => sender.send(step, request));
        if (at + 1 === run.epoch) await stop();
      }
    });
    assert.deepEqual(resultsOf(run), results);
  });
}

for (const { format, sent, content, failed } of forms) {
  it(`a result in ${format} can be ${JSON.stringify(sent).slice(0, 60)}`, async () => {
    const sender = new Requests(format);
    const run = await toEnd(async (run) => {
      await sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] });
      await sender.send(run, { prompt: answered, fields: sent });
    });
    assert.deepEqual(
      resultEvents(run).map((event) => [event.content, event.metadata?.failed]),
      [[failed ? "The tool failed." : content, failed]],
    );
  });
}

it("the first result stays if a listed tool runs again, beside a durable one", async () => {
  const sender = new Requests();
  const run = await toEnd(async (run, stop) => {
    await sender.send(run, { prompt: ["user Go"], calls: ["c0 A", "c1 B"] });
    await run.tool("c1", () => "b");
    await sender.send(run, {
      prompt: ["user Go", "call c0 A", "call c1 B", `result c0 parcel ${run.epoch}`, "result c1 changed"],
    });
    if (!run.takenOver) await stop();
  });
  assert.deepEqual([resultsOf(run), resultEvents(run).length], [["parcel 1", "b"], 2]);
});

it("a plain tool gets the id of a call that a durable tool has handled", async () => {
  const sender = new Requests();
  const ship = boundTool(sender.tool, () => "a");
  const run = await toEnd(async (run, stop) => {
    await sender.send(run, { prompt: ["user One"], calls: ["c0 A"] });
    await ship({ order: "A" }, { toolCallId: "c0" });
    await sender.send(run, { prompt: ["user Two"], calls: ["c0 B"] });
    if (!run.takenOver) await stop();
    await sender.send(run, { prompt: ["user Two", "call c0 B", "result c0 b"] });
  });
  assert.deepEqual(resultsOf(run), ["a", "b"]);
});

it("this host and that of the last release continue each other's runs", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "runlog-released-"));
  t.after(() => rmSync(dir, { recursive: true }));
  const load = releasedPackage(dir);
  const released = { ...(await load("index")), ...(await load("models")) };
  const present = { runlog, fetchFor };
  const sender = new Requests();
  const runId = crypto.randomUUID();
  for (const host of [released, present, released]) {
    const log = host.runlog(cluster.url);
    const leaving = new AbortController();
    sender.fetchFor = host.fetchFor;
    const { done } = await log.record(
      async (run) => {
        await sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] });
        await sender.send(run, { prompt: answered });
        leaving.abort();
        await new Promise(() => {});
      },
      { runId, signal: leaving.signal, waitMs: 30_000 },
    );
    await done;
    assert.ok(leaving.signal.aborted);
    await log.close();
  }
  const { messages } = await (await fetch(`${cluster.url}/v1/runs/${runId}/transcript`)).json();
  assert.deepEqual(
    messages.map(({ content }) => content),
    ["Reply 1", "a", "Reply 1"],
  );
});

/** Continues a stored run, whose host has sent two requests. */
async function continueOld(old, options) {
  // The names of the old steps depend on the address and the tool.
  const sender = new Requests("openai", (run) => {
    const send = fetchFor(run, { ...options, fetch: assert.fail });
    return (_, init) => send("http://provider.invalid/chat/completions", init);
  });
  sender.tool = "deliver";
  const agent = async (run) => {
    await sender.send(run, { prompt: ["user Go"] });
    await sender.send(run, { prompt: answered });
  };
  return play(agent, { runId: await restoreThread({ urls: [cluster.url] }, old) });
}

it("a run from before level 16 gets the result that only its requests have had", async () => {
  const run = await continueOld(oldThreads("plain-tools")["a result that only a request has"]);
  assert.deepEqual([run.status, resultsOf(run)], ["completed", ["a"]]);
});

it("a run of level 18 keeps the result that its request has stored", async () => {
  const old = oldThreads("plain-tools-18")["a result that a request has stored"];
  const run = await continueOld(old, { mayRepeat: ["deliver"] });
  assert.deepEqual(
    [run.status, run.messages.map(({ content }) => content)],
    ["completed", ["Reply 1", "a", "Reply 1"]],
  );
});

it("the requests inside a tool give no results, and a tool that still works keeps its call", async () => {
  const sender = new Requests();
  const prompt = ["user Go", "call c0 A", "call c1 B", "result c0 soon", "result c1 soon"];
  const run = await toEnd(async (run) => {
    await sender.send(run, { prompt: ["user Go"], calls: ["c0 A", "c1 B"] });
    await run.tool("c0", async (step) => {
      await sender.send(step, { prompt, calls: ["c2 C"] });
      await sender.send(step, { prompt: ["user Go", "call c2 C", "result c2 secret"] });
      return "a";
    });
    const mayEnd = Promise.withResolvers();
    const late = run.tool("c1", () => mayEnd.promise);
    await sender.send(run, { prompt });
    mayEnd.resolve("b");
    await late;
  });
  assert.deepEqual(resultsOf(run), ["a", "b"]);
});

it("a program that has declined a call can still change its mind", async () => {
  const sender = new Requests();
  const ship = boundTool(sender.tool, () => "shipped");
  const run = await toEnd(async (run, stop) => {
    await sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] });
    await sender.send(run, { prompt: ["user Go", "call c0 A", "result c0 declined"] });
    assert.equal(await ship({ order: "A" }, { toolCallId: "c0" }), "shipped");
    if (!run.takenOver) await stop();
  });
  assert.deepEqual(resultsOf(run), ["declined"]);
});

for (const format of Object.keys(paths)) {
  it(`only a decision gives a call with an interrupt its result, in ${format}`, async () => {
    const sender = new Requests(format);
    const next = newThread();
    const calls = ["c0 A", "c1 B", "c2 C"];
    const tell = (run, ...texts) =>
      sender.send(run, {
        prompt: ["user Go", ...calls.map((one) => `call ${one}`), ...texts.map((text, at) => `result c${at} ${text}`)],
      });
    const decision = (interruptId, approved) => ({
      resume: [{ interruptId, status: "resolved", payload: { approved } }],
    });
    await next(async (run) => {
      await sender.send(run, { prompt: ["user Go"], calls });
      for (const id of ["c0", "c1", "c2"]) run.interrupt(id, { toolCallId: id });
      await tell(run, "waits", "waits", "waits");
    });
    const denying = await next((run) => tell(run, "refused", "waits", "waits"), decision("c0", false));
    assert.deepEqual(
      [resultsOf(denying), resultEvents(denying)[0].metadata],
      [["refused", null, null], { denied: true }],
    );
    const approving = await next(
      async (run) => {
        await sender.sendAsItIs(run, (await historyFor(run, format))[lists[format]]);
        await tell(run, "refused", "b", "waits");
      },
      decision("c1", true),
    );
    assert.deepEqual(resultsOf(approving), ["refused", "b", null]);
  });
}

it("a tool can still run after a request has given its call a placeholder", async () => {
  const sender = new Requests();
  let paid;
  const run = await newThread()(async (run) => {
    await sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] });
    await sender.send(run, { prompt: ["user Go", "call c0 A", "result c0 begun"] });
    paid = await run.tool("c0", () => "paid");
  });
  assert.deepEqual([paid, resultsOf(run), run.events.at(-1).type], ["paid", ["begun"], "RUN_FINISHED"]);
});

it("the placeholder of a waiting call is not stored", async () => {
  for (const expiresAt of [undefined, new Date(0)]) {
    const sender = new Requests();
    const next = newThread();
    await next(async (run) => {
      await sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] });
      run.interrupt("ok", { toolCallId: "c0", expects: "approval", expiresAt });
    });
    const run = await next(async (run) => {
      const { messages } = await historyFor(run, "openai");
      await sender.sendAsItIs(run, messages);
      return messages.find(({ role }) => role === "tool").content;
    });
    assert.match(run.result, /waits for a person's decision/);
    assert.deepEqual(resultsOf(run), [null]);
  }
});

it("a later turn stores no made-up result", async () => {
  const sender = new Requests();
  const next = newThread();
  await next((run) => sender.send(run, { prompt: ["user Go"], calls: ["c0 A"] }));
  assert.deepEqual(resultsOf(await next((run) => sender.send(run, { prompt: [...answered, "user Again"] }))), [null]);
});

it("a host warns once if a run completes without a request to its fetch", async (t) => {
  const warnings = warningsOf(t, /has had no model request/);
  await play(async (run) => (fetchFor(run), run.interrupt("ok")));
  await play(async (run) => (fetchFor(run), run.step("fail", () => Promise.reject(new Error("no")))));
  await play(async (run) => (fetchFor(run), await runlog(cluster.url).cancel(run.runId), run.sleep("wait", 3000)));
  await play((run) => run.step("job", () => 1));
  await toEnd(async (run, stop) => {
    fetchFor(run, { silent: true });
    await run.step("ask", (step) => new Requests().send(step, { prompt: ["user Go"] }));
    if (!run.takenOver) await stop();
  });
  assert.equal(warnings(), 0);
  await play(async (run) => void fetchFor(run));
  assert.equal(warnings(), 1);
  await play(async (run) => (fetchFor(run), run.step("model", () => "Hello")));
  assert.equal(warnings(), 1);
});
