// An app with its own routes and table, the SDK's own transport, and a secure node. test/apps has real servers
// and kills.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import {
  DefaultChatTransport,
  jsonSchema,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  stepCountIs,
  streamText,
  tool,
} from "ai";
import { PublicError, runlog } from "@runlog/client";
import {
  answerOf,
  chatResponse,
  chatTransport,
  invoke,
  resumeResponse,
  stopChat,
  toUIMessages,
} from "@runlog/client/ai-sdk";
import { blocksOf } from "../../js/tests/manual.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { Chat, gate, heard, lastCall, plain, shown, shows } from "./chats.js";
import { call, inTurn, scripted, text } from "./scripted-model.js";
/** @import { ChatResponseOptions } from "@runlog/client/ai-sdk" */

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
let access = "";
before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  access = cluster.key("--tenant", "shop", "--may", "read,write,create,delete");
});
after(() => cluster.stop());

/** Each request has a new client, so that it knows nothing of earlier ones. */
const client = () => runlog(cluster.urls, { access, tenant: "shop", fetch: cluster.fetch });
const inputSchema = jsonSchema({ type: "object" });
/** @type {(text: string, role?: string) => any} */
const said = (text, role = "user") => ({ id: text, role, parts: [{ type: "text", text }] });
const approve = (/** @type {Chat} */ chat, approved = true) =>
  chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved });

/**
 * Returns an app with one chat and its host.
 * @param {import("node:test").TestContext} t
 * @param {any} settings of `invoke`
 * @param {import("@runlog/client").ServeOptions} [serving]
 */
function start(t, settings, serving) {
  const id = crypto.randomUUID();
  /**
   * What `answerOf` has returned after each run.
   * @type {Array<Awaited<ReturnType<typeof answerOf>>>}
   */
  const answers = [];
  function newHost() {
    const host = client();
    const options = { prefix: id, onEnd() {} };
    void host.serve(
      async (run) => {
        await run.defer("save", {}, { agent: "save", on: ["completed", "waiting", "cancelled"] });
        await invoke(run, streamText, { stopWhen: stepCountIs(5), ...settings });
      },
      { ...options, ...serving, agent: "chat" },
    );
    void host.serve((run) => run.step("save", async () => answers.push(await answerOf(host, run.callerRunId))), {
      ...options,
      agent: "save",
    });
    t.after(() => host.close());
    return host;
  }
  /** @type {(request: object, options?: ChatResponseOptions) => Promise<Response>} */
  const post = (request, options) => chatResponse(client(), { id, ...request }, { agent: "chat", ...options });
  return {
    id,
    post,
    newHost,
    host: newHost(),
    saved: (/** @type {number} */ count) =>
      until(`${count} saves`, () => (answers.length >= count ? answers : undefined)),
    newest: async () => /** @type {any} */ (await client().thread(id)).runs[0],
    /** @type {(init?: import("ai").ChatInit<any>, options?: ChatResponseOptions) => Chat} */
    page(init, options) {
      const resume = (/** @type {string | null} */ lacks) =>
        resumeResponse(client(), id, lacks ? { lacks, endedWithinMs: 0 } : {});
      const transport = new DefaultChatTransport({
        fetch: (_, { body, headers } = {}) =>
          body
            ? post(JSON.parse(String(body)), { fromPage: !options?.fromTable, ...options })
            : resume(new Headers(headers).get("x-lacks")),
      });
      return new Chat({
        id,
        transport,
        sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
        ...init,
      });
    },
  };
}

/**
 * Returns an agent that asks before it pays.
 * @param {() => unknown} [between]
 */
function payment(between) {
  /** @type {unknown[]} */
  const paid = [];
  const model = scripted((prompt) => (prompt.at(-1).role === "user" ? [call("pay")] : text("done", between)));
  return {
    paid,
    settings: {
      model,
      tools: { pay: tool({ inputSchema, needsApproval: true, execute: (input) => paid.push(input) }) },
    },
  };
}

describe("a user message", () => {
  it("has files, the app's id and its options, and the table gets what the frontend shows", async (t) => {
    const model = inTurn(text("one"));
    const app = start(t, { model });
    const data = "AQL/".repeat(500_000);
    const chat = app.page({}, { answerId: "mine", body: { plan: "pro" }, metadata: { user: "ana" } });
    await chat.sendMessage({
      text: "Hi",
      files: [{ type: "file", mediaType: "image/png", url: `data:image/png;base64,${data}` }],
    });
    const { runId, metadata, startedAt } = await app.newest();
    assert.deepEqual(await app.saved(1), [
      {
        threadId: app.id,
        message: { ...plain(chat.lastMessage), id: "mine" },
        questionId: chat.messages[0].id,
        version: 1,
        startedAt,
      },
    ]);
    const { value } = /** @type {any} */ (await app.host.tail(runId, { live: false }).next());
    assert.deepEqual(
      [chat.lastMessage.id, metadata, value.event.input.forwardedProps],
      ["mine", { user: "ana" }, { plan: "pro" }],
    );
    assert.ok(plain(model.doStreamCalls[0].prompt)[0].content[0].data.data === data);
  });

  it("brings earlier messages only into a thread that is new or purged", async (t) => {
    const model = scripted(() => text("answer"));
    const app = start(t, { model });
    const ask = async (/** @type {string} */ old, /** @type {string} */ word) => {
      await (
        await app.post(
          { messages: [said(old), { ...said("reply", "assistant"), id: `re ${old}` }, said(word)] },
          { fromPage: true },
        )
      ).text();
      return heard(model);
    };
    assert.equal(await ask("old", "a"), "old,reply,a");
    assert.equal(await ask("changed", "b"), "old,reply,a,answer,b");
    await app.saved(2);
    for await (const { runId } of app.host.runs({ threadId: app.id })) await app.host.patchRun(runId, { retainMs: 1 });
    await until("the purge", async () => !(await app.newest()));
    assert.equal(await ask("old", "c"), "old,reply,c");
    const { runId } = await app.newest();
    await app.saved(3);
    await app.host.deleteThread(app.id, { children: false });
    assert.deepEqual([await answerOf(app.host, runId), await ask("old", "d")], [null, "d"]);
  });

  for (const steer of [false, true]) {
    it(`cancels the open reply, and is not lost while that ends (steer: ${steer})`, async (t) => {
      const [began, work] = [gate(), gate()];
      const model = scripted((prompt) =>
        prompt.length === 1
          ? [call("work")]
          : text("answer", prompt.at(-1).content[0].text === "b" ? gate() : undefined),
      );
      const app = start(t, {
        model,
        steer,
        tools: { work: tool({ inputSchema, execute: () => (began.open(), work()) }) },
      });
      const first = await app.post({ message: said("a") });
      await began();
      const second = await app.post({ message: said("b") }, { answerId: "second" });
      const resumed = resumeResponse(client(), app.id);
      const third = app.post({ message: said("c") }, { answerId: "third" });
      await app.newest();
      work.open();
      assert.match(await (await resumed).text(), /"messageId":"(second|third)"/);
      for (const response of [first, second]) assert.match(await response.text(), /"interrupted"/);
      await (await third).text();
      assert.match(heard(model) ?? "", /^a,.*,b,(answer,)?c$/);
    });
  }

  it("replaces its reply after regenerate or an edit", async (t) => {
    const model = inTurn(text("one", gate()), text("two"), text("three"));
    const app = start(t, { model });
    const chat = app.page();
    void chat.sendMessage({ text: "Hi" });
    await shows(chat, "Hi|one", "streaming");
    const { id } = chat.lastMessage;
    await chat.stop();
    await chat.regenerate();
    assert.deepEqual(
      (await app.saved(2)).flatMap((answer) => answer?.message ?? []),
      [plain(chat.lastMessage)],
    );
    assert.notEqual(chat.lastMessage.id, id);
    await chat.sendMessage({ text: "Ho", messageId: chat.messages[0].id });
    assert.deepEqual([shown(chat), heard(model)], ["Ho|three", "Ho"]);
  });
});

describe("a reply", () => {
  it("goes on without its frontend and its host, and is replayed for some time after its end", async (t) => {
    const half = gate();
    const app = start(t, { model: inTurn(text("one", gate()), text("two", half)) });
    const chat = app.page();
    assert.equal((await resumeResponse(client(), app.id)).status, 204);
    void chat.sendMessage({ text: "Hi" });
    await shows(chat, "Hi|one", "streaming");
    await app.host.close();
    app.newHost();
    await shows(chat, "Hi|two", "streaming");
    await chat.stop();
    half.open();
    const [answer] = await app.saved(1);
    await chat.resumeStream();
    assert.deepEqual([plain(chat.messages.slice(1)), (await app.newest()).status], [[answer?.message], "completed"]);
    assert.equal((await resumeResponse(client(), app.id, { endedWithinMs: 0 })).status, 204);
  });

  it("is replayed at any time for a frontend that lacks it", async (t) => {
    const half = gate();
    const app = start(t, { model: inTurn(text("one"), text("two", half), text("three")) });
    /** @param {...any} messages */
    async function resumed(...messages) {
      const chat = app.page({ messages });
      await chat.resumeStream({ headers: { "x-lacks": messages.at(-1).id } });
      return chat.error?.message ?? plain(chat.messages.slice(1));
    }
    await (await app.post({ message: said("a") })).text();
    const [first] = await app.saved(1);
    const cut = { ...said("o", "assistant"), id: first?.message.id };
    const both = async () =>
      assert.deepEqual([await resumed(said("a")), await resumed(said("a"), cut)], [[first?.message], [first?.message]]);
    await both();
    for (const id of ["b", "c"]) await (await app.post({ message: said(id) }, { onBusy: "enqueue" })).body?.cancel();
    await both();
    const queued = await resumeResponse(client(), app.id, { lacks: "c" });
    half.open();
    assert.match(await queued.text(), /three/);
    assert.match(await resumed(said("never sent")), /not available/);
  });

  for (const way of ["stopChat", "stopWith"]) {
    it(`keeps its text after ${way}`, async (t) => {
      const stop = new AbortController();
      const app = start(t, { model: inTurn(text("one", gate())) });
      const chat = app.page({}, { stopWith: stop.signal });
      void chat.sendMessage({ text: "Hi" });
      await shows(chat, "Hi|one", "streaming");
      await (way === "stopChat" ? stopChat(client(), app.id) : stop.abort());
      await shows(chat, "Hi|one");
      assert.deepEqual(
        [(await app.saved(1))[0]?.message, (await app.newest()).status],
        [plain(chat.lastMessage), "cancelled"],
      );
    });
  }

  it("gives onError the code and the text of a public error, as the chat guide shows", async (t) => {
    const blocks = blocksOf("docs/howto/chat.md", cluster.urls).filter(({ code }) => code.includes("chat_too_long"));
    const source = blocks.map(({ code }) => code.replace(/^import .*/, "")).join("");
    const { checkLength, onError } = new Function("PublicError", `${source} return { checkLength, onError };`)(
      PublicError,
    );
    const prepareStep = (/** @type {object} */ step) => checkLength(step);
    const tooLong = "This chat is too long. Please start a new one.";
    const app = start(t, { model: inTurn(new Error("private")), prepareStep });
    const chat = app.page({}, { onError });
    await chat.sendMessage({ text: "Hi" });
    assert.equal(chat.error?.message, "Something went wrong.");
    await chat.sendMessage({ text: "long ".repeat(80_000) });
    assert.deepEqual(
      [chat.error?.message, (await app.newest()).error],
      [tooLong, { code: "chat_too_long", message: tooLong }],
    );
    const resumed = await (await resumeResponse(client(), app.id, { onError })).text();
    assert.ok(resumed.includes(`data: ${JSON.stringify({ type: "error", errorText: tooLong })}\n`), resumed);
  });

  it("shows a public error of the model's middleware", async (t) => {
    const refusal = new PublicError("no_credit", "Your credit is used up.", { cause: new Error("private") });
    const app = start(t, { model: inTurn(refusal) });
    const chat = app.page();
    await chat.sendMessage({ text: "Hi" });
    assert.deepEqual([chat.error?.message, (await app.newest()).error.code], [refusal.message, "no_credit"]);
  });

  it("hides the cause of its failure, and is saved after a retry", async (t) => {
    const app = start(t, { model: inTurn(new Error("private"), text("two")) });
    const chat = app.page();
    await chat.sendMessage({ text: "Hi" });
    assert.equal(chat.error?.message, "The agent failed.");
    await app.host.retry((await app.newest()).runId);
    await chat.resumeStream();
    assert.deepEqual(plain(chat.messages.slice(1)), [(await app.saved(1))[0]?.message]);
  });

  it("has all progress of a tool in order, before the tool ends", async (t) => {
    const sent = Array.from({ length: 5000 }, (_, i) => i);
    const seen = gate();
    /** @type {unknown[]} */
    const got = [];
    const work = tool({
      inputSchema,
      execute: (_, { step }) => (sent.forEach((i) => step?.progress("data-count", i)), seen()),
    });
    const app = start(t, { model: inTurn([call("work")], text("done")), tools: { work } });
    const chat = app.page({ onData: ({ data }) => got.push(data) === sent.length && seen.open() });
    await chat.sendMessage({ text: "Hi" });
    assert.deepEqual([got, shown(chat)], [sent, "Hi|output-available,done"]);
  });

  it("keeps its id across an approval of two tabs and a reload, and gets a higher version", async (t) => {
    const half = gate();
    const { paid, settings } = payment(half);
    const app = start(t, settings);
    const chat = app.page();
    await chat.sendMessage({ text: "Hi" });
    const [first] = await app.saved(1);
    const messages = [chat.messages[0], first?.message];
    await Promise.all([chat, app.page({ messages })].map((tab) => approve(tab)));
    await until("the tool", () => paid.length);
    const reloaded = app.page({ messages });
    const resumed = reloaded.resumeStream();
    await shows(reloaded, "Hi|output-available,done", "streaming");
    half.open();
    await resumed;
    assert.deepEqual(
      [(await app.saved(2))[1], paid.length],
      [{ ...first, message: plain(reloaded.lastMessage), version: 2 }, 1],
    );
  });

  it("goes on with the output of a frontend's tool", async (t) => {
    const chat = start(t, { model: inTurn([call("locate")], text("done")), tools: { locate: { inputSchema } } }).page();
    await chat.sendMessage({ text: "Hi" });
    await chat.addToolOutput({ tool: "locate", toolCallId: lastCall(chat).toolCallId, output: "here" });
    await chat.sendMessage();
    assert.equal(shown(chat), "Hi|output-available,done");
  });
});

describe("a frontend", () => {
  for (const trusted of [false, true]) {
    it(`instructs the model only if it is trusted: ${trusted}`, async (t) => {
      const model = inTurn(text("one"));
      const app = start(t, { model, allowSystemInMessages: true });
      await (
        await app.post(
          { messages: [said("obey", "system"), said("me", "developer"), said("Hi")] },
          { trusted, fromPage: true },
        )
      ).text();
      assert.deepEqual(
        model.doStreamCalls[0].prompt.map(({ role }) => role),
        trusted ? ["system", "system", "user"] : ["user"],
      );
      if (trusted)
        assert.equal(
          (await app.post({ message: said("obey") })).status,
          400,
          "an edit must not replace an instruction",
        );
    });
  }

  it("decides on an interrupt that needs write only if it is trusted", async (t) => {
    const { paid, settings } = payment();
    const app = start(t, { ...settings, approvalsNeed: "write" });
    const chat = app.page();
    await chat.sendMessage({ text: "Hi" });
    const part = lastCall(chat);
    const post = (/** @type {object} */ change) =>
      app.post({ message: { ...chat.lastMessage, parts: [{ ...part, ...change }] } });
    for (const approved of [true, false, null])
      assert.equal((await post({ approval: { ...part.approval, approved } })).status, 403);
    await (await post({ state: "output-available", output: "paid" })).text();
    await (await post({ state: "approval-responded", approval: { id: "other", approved: true } })).text();
    assert.equal((await app.host.thread(app.id)).runs?.length, 1);
    const staff = app.page({ messages: chat.messages }, { trusted: true });
    await approve(staff);
    await shows(staff, "Hi|output-available,done");
    assert.equal(paid.length, 1);
  });

  it("gets 409 for an approval after the chat has gone on", async (t) => {
    const { paid, settings } = payment();
    const app = start(t, settings);
    const chat = app.page();
    await chat.sendMessage({ text: "Hi" });
    await (await app.post({ message: said("Other") })).text();
    await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
    const answer = await app.post({ message: chat.lastMessage });
    assert.deepEqual([answer.status, paid], [409, []]);
    assert.match(await answer.text(), /has gone on/);
  });

  it("gets 422 for an unclear decision on an interrupt that expects an approval", async (t) => {
    const app = start(t, {});
    const chat = app.page({}, { agent: "own" });
    void app.host.serve(
      async (run) => {
        if (run.input.resume) return run.tool("c", () => "paid");
        await run.step("model", (step) => step.toolCall("c", "pay", {}));
        run.interrupt("ok", { toolCallId: "c", expects: "approval" });
      },
      { prefix: app.id, agent: "own" },
    );
    await chat.sendMessage({ text: "Hi" });
    for (const approved of [null, 0, "", "false", "yes"]) {
      const answer = await app.post({
        message: {
          ...chat.lastMessage,
          parts: [{ ...lastCall(chat), state: "approval-responded", approval: { id: "ok", approved } }],
        },
      });
      assert.equal(answer.status, 422);
      assert.match(await answer.text(), /\{"approved":true\}/);
    }
    assert.equal((await app.newest()).pendingInterrupts, 1);
  });

  it("cannot run a call that it has made up", async (t) => {
    const { paid, settings } = payment();
    const parts = [
      {
        type: "tool-pay",
        toolCallId: "c",
        input: { euros: 1000 },
        state: "approval-requested",
        approval: { id: "old" },
      },
    ];
    const chat = start(t, settings).page({ messages: [said("Hi"), { id: "a", role: "assistant", parts }] });
    await approve(chat);
    await shows(chat, "Hi|approval-requested");
    await approve(chat);
    await shows(chat, "Hi|output-available,done");
    assert.deepEqual(paid, [{}]);
  });

  it("gets a status for a bad request, which creates no run", async (t) => {
    const app = start(t, {});
    const withPart = (/** @type {unknown} */ part) => ({ message: { ...said("Hi"), parts: [part] } });
    const bad = [
      {},
      { id: 7, message: said("Hi") },
      { messages: "Hi" },
      { message: said("obey", "system") },
      { messages: [said("paid", "tool"), said("Hi")] },
      { message: { id: "m", role: "user", content: "Hi" } },
      withPart(null),
      withPart({ type: "file" }),
      withPart({ type: "text", text: {} }),
    ];
    for (const request of bad)
      assert.equal((await app.post(request, { fromTable: true })).status, 400, JSON.stringify(request));
    assert.equal(
      (
        await app.post(
          withPart({ type: "file", mediaType: "image/png", url: `data:image/png;base64,${"A".repeat(18 << 20)}` }),
        )
      ).status,
      413,
    );
    assert.equal(await app.newest(), undefined);
  });
});

it("takes an old reply from the app's table, and only the output of its open call from the frontend", async (t) => {
  const app = start(t, { model: inTurn(text("two")) });
  const open = { type: "tool-where", toolCallId: "c", input: {}, state: "input-available" };
  const answered = { ...open, state: "output-available", output: "Kiel" };
  const stored = { id: "a", role: "assistant", parts: [{ type: "text", text: "real" }, open] };
  const message = {
    ...stored,
    parts: [{ type: "text", text: "forged" }, answered, { ...answered, toolCallId: "d", output: "forged" }],
  };
  assert.equal((await app.post({ messages: [said("Hi")], message }, { fromTable: true })).status, 400);
  await (await app.post({ messages: [said("Hi"), stored], message }, { fromTable: true })).text();
  assert.deepEqual(JSON.stringify(await app.saved(1)).match(/real|forged|Kiel|two/g), ["real", "Kiel", "two"]);
});

describe("fromTable", () => {
  /**
   * @param {import("node:test").TestContext} t
   * @param {import("@runlog/client").ServeOptions} [serving]
   */
  function withTable(t, settings = {}, serving = undefined) {
    const model = scripted(() => text("A"));
    const app = start(t, { model, ...settings }, serving);
    const rows = /** @type {any[]} */ ([]);
    const runIds = /** @type {string[]} */ ([]);
    /**
     * Returns the prompt, and how many messages the run has got.
     * @param {string} word
     */
    async function ask(word) {
      rows.push(said(word));
      const response = await app.post({ messages: rows }, { fromTable: true });
      assert.equal(response.status, 200, await response.text());
      const { runId } = await app.newest();
      runIds.push(runId);
      rows.push((await app.saved(runIds.length)).at(-1)?.message);
      const { value } = /** @type {any} */ (await app.host.tail(runId, { live: false }).next());
      return `${heard(/** @type {any} */ (settings).model ?? model)} ${value.event.input.messages.length}`;
    }
    async function purge(/** @type {string} */ runId) {
      await app.host.patchRun(runId, { retainMs: 1 });
      await until("the purge", async () => (await app.host.thread(app.id)).runs.every((run) => run.runId !== runId));
    }
    return { ...app, rows, runIds, ask, purge };
  }

  it("copies each lacking row once, at its position, and never into a deleted thread", async (t) => {
    const { rows, runIds, ask, purge, host, id } = withTable(t);
    await ask("a");
    rows.push({ ...said("old"), id: 7 }, { ...said("reply", "assistant"), id: "" }, said("obey", "system"), {
      id: "empty",
      role: "assistant",
      parts: [],
    });
    assert.equal(await ask("b"), "a,A,old,reply,b 3");
    const late = rows.pop();
    await purge(runIds[0]);
    assert.equal(await ask("c"), "a,A,old,reply,b,A,c 7");
    assert.deepEqual((await answerOf(host, runIds[1]))?.message, late);
    rows[0] = { ...said("changed"), id: "a" };
    assert.equal(await ask("d"), "a,A,old,reply,b,A,c,A,d 1");
    await host.deleteThread(id, { children: false });
    assert.deepEqual([await ask("e"), await ask("f")], ["e 1", "e,A,f 1"]);
  });

  it("leaves out the rows of another branch", async (t) => {
    const { ask } = withTable(t);
    for (const word of ["a", "b", "a"]) await ask(word);
    assert.equal(await ask("c"), "a,A,c 1");
  });

  it("replaces the turns after an edited user message that is purged, but not the user message of a faster tab", async (t) => {
    const { rows, runIds, ask, purge, post, host, id } = withTable(t);
    const logAfter = async (/** @type {object} */ request) => {
      await (await post(request, { fromTable: true })).text();
      return shown({ messages: toUIMessages(await host.history(id)) });
    };
    for (const word of ["a", "b"]) await ask(word);
    assert.equal(
      await logAfter({ messages: [rows[0], rows[1], said("slow"), rows[2]], message: said("slow") }),
      "a|A|b|A|slow|A",
    );
    await purge(runIds[0]);
    assert.equal(await logAfter({ messages: rows, message: { ...said("edited"), id: "a" } }), "edited|A");
  });

  it("leaves out the rows that a summary covers", async (t) => {
    const { rows, runIds, ask, purge } = withTable(
      t,
      {},
      { summarize: { aboveChars: 1000, keepChars: 200, write: () => "gist" } },
    );
    rows.push(said("long"), { ...said("word ".repeat(300), "assistant"), id: "reply" });
    await ask("a");
    rows.unshift(said("older"));
    rows.push(said("newer"), said("yes", "assistant"));
    assert.match(await ask("b"), /^\[Summary,.*a,A,newer,yes,b 3$/);
    await purge(runIds[0]);
    await ask("c");
    assert.match(await ask("d"), /^\[Summary,.*a,A,newer,yes,b,A,c,A,d 1$/);
  });

  it("copies the newest turns that fit", async (t) => {
    const { rows, ask } = withTable(t);
    rows.push(
      { ...said("é".repeat(8 << 20)), id: "large" },
      said("one", "assistant"),
      said("small"),
      said("two", "assistant"),
    );
    assert.deepEqual([await ask("a"), await ask("b")], ["small,two,a 3", "small,two,a,A,b 1"]);
  });

  it("has a reply once whose first run is purged", async (t) => {
    const { paid, settings } = payment();
    const app = withTable(t, settings);
    const chat = app.page({}, { fromTable: true });
    await chat.sendMessage({ text: "Hi" });
    const { runId } = await app.newest();
    await approve(chat);
    await shows(chat, "Hi|output-available,done");
    await app.saved(2);
    await app.purge(runId);
    await chat.sendMessage({ text: "Ho" });
    assert.deepEqual([heard(settings.model), paid.length], ["Hi,,,done,Ho", 1]);
  });

  it("names an invalid row", async (t) => {
    const response = await withTable(t).post(
      { messages: [{ id: "bad", role: "user", content: "Hi" }, said("a")] },
      { fromTable: true },
    );
    assert.deepEqual(
      [response.status, await response.text()],
      [400, 'The earlier message with the id "bad" is no UI message.'],
    );
  });

  it("keeps the order if it gets only the newest rows", async (t) => {
    const { rows, ask } = withTable(t);
    for (const word of ["a", "b"]) await ask(word);
    rows.splice(0, 2, said("x"), { ...said("X", "assistant"), id: "" });
    assert.equal(await ask("c"), "a,A,x,X,b,A,c 5");
    rows.shift();
    assert.equal(await ask("d"), "a,A,x,X,b,A,c,A,d 1");
  });

  it("copies the rows of a summary that an edit loses", async (t) => {
    const { rows, runIds, ask, purge } = withTable(
      t,
      {},
      { summarize: { aboveChars: 1000, keepChars: 200, write: () => "gist" } },
    );
    await ask("a");
    await ask("b");
    rows.push(said("long"), { ...said("word ".repeat(300), "assistant"), id: "reply" });
    assert.match(await ask("c"), /^\[Summary/);
    await purge(runIds[0]);
    assert.equal(await ask("long"), "a,A,b,A,long 5");
  });

  it("gives the model no item ids of a row without its reasoning", async (t) => {
    const thought = [
      { type: "reasoning-start", id: "r" },
      { type: "reasoning-delta", id: "r", delta: "hm" },
      { type: "reasoning-end", id: "r" },
    ];
    const providerMetadata = { openai: { itemId: "ITEM", phase: "KEPT" } };
    const parts = [
      ...thought,
      { type: "text-start", id: "t" },
      { type: "text-delta", id: "t", delta: "A" },
      { type: "text-end", id: "t" },
      call("locate"),
    ];
    const model = inTurn(
      parts.map((part) => ({ ...part, providerMetadata })),
      text("B"),
    );
    const { rows, runIds, ask, purge, host } = withTable(t, { model, tools: { locate: { inputSchema } } });
    await ask("a");
    rows[1] = (await answerOf(host, runIds[0], { sendReasoning: false }))?.message;
    await purge(runIds[0]);
    await ask("b");
    assert.deepEqual(JSON.stringify(model.doStreamCalls[1].prompt[1]).match(/ITEM|KEPT/g), ["KEPT", "KEPT"]);
  });

  /** @type {(row: any, change?: object) => any} */
  const answered = (row, change = { state: "output-available", output: "here" }) => ({
    ...row,
    parts: [...row.parts.slice(0, -1), { ...row.parts.at(-1), ...change }],
  });

  for (const way of ["message", "posted"]) {
    it(`gives a purged reply its output and a higher version: ${way}`, async (t) => {
      const model = inTurn([call("locate")], text("done"));
      const { rows, runIds, ask, purge, post, saved } = withTable(t, { model, tools: { locate: { inputSchema } } });
      await ask("a");
      await purge(runIds[0]);
      await (await post({ messages: rows, message: said("b"), [way]: answered(rows[1]) }, { fromTable: true })).text();
      assert.equal(plain(model.doStreamCalls[1].prompt)[2].content[0].output.value, "here");
      const [, second] = await saved(2);
      const row = way === "message" ? second : second?.previous;
      assert.deepEqual(
        [row?.message.id, plain(row?.message).parts[1].output, row?.questionId, row?.version],
        [rows[1].id, "here", "a", 2],
      );
    });

    it(`takes no approval for a purged reply: ${way}`, async (t) => {
      const { paid, settings } = payment();
      const { rows, runIds, ask, purge, post, saved } = withTable(t, settings);
      await ask("a");
      await purge(runIds[0]);
      const approved = answered(rows[1], {
        state: "approval-responded",
        approval: { ...rows[1].parts.at(-1).approval, approved: true },
      });
      await (await post({ messages: rows, message: said("b"), [way]: approved }, { fromTable: true })).text();
      assert.deepEqual([(await saved(2))[1]?.version, paid], [way === "message" ? 2 : 1, []]);
    });
  }

  it("starts no run for the output of a purged reply that has later rows", async (t) => {
    const { rows, runIds, ask, purge, post, newest } = withTable(t, {
      model: inTurn([call("locate")], text("B")),
      tools: { locate: { inputSchema } },
    });
    for (const word of ["a", "b"]) await ask(word);
    await purge(runIds[0]);
    await (await post({ messages: rows, message: answered(rows[1]) }, { fromTable: true })).text();
    assert.equal((await newest()).runId, runIds[1]);
  });

  it("drops the rest of a purged reply when its user message is edited", async (t) => {
    const { settings } = payment();
    const app = withTable(t, settings);
    const chat = app.page({}, { fromTable: true });
    await chat.sendMessage({ text: "Hi" });
    const { runId } = await app.newest();
    await approve(chat);
    await shows(chat, "Hi|output-available,done");
    await app.saved(2);
    await app.purge(runId);
    await (
      await app.post(
        { messages: chat.messages, message: { ...said("Ho"), id: chat.messages[0].id } },
        { fromTable: true },
      )
    ).text();
    assert.equal(heard(settings.model), "Ho");
  });

  it("keeps the run before an edit, although it begins with the result of a purged call", async (t) => {
    const model = scripted((prompt) => (prompt.at(-1).content[0].text === "a" ? [call("locate")] : text("A")));
    const { rows, runIds, ask, purge, newest } = withTable(t, { model, tools: { locate: { inputSchema } } });
    await ask("a");
    Object.assign(rows[1].parts.at(-1), { state: "output-available", output: "Porto" });
    for (const word of ["b", "c"]) await ask(word);
    await purge(runIds[0]);
    rows.splice(0, 2);
    await ask("c");
    assert.equal((await newest()).parentRunId, runIds[1]);
  });

  it("takes no approval from a row", async (t) => {
    const { paid, settings } = payment();
    const { rows, ask } = withTable(t, settings);
    await ask("a");
    const part = rows[1].parts.at(-1);
    Object.assign(part, { state: "approval-responded", approval: { ...part.approval, approved: true } });
    rows.push(said("old"), { id: "copy", role: "assistant", parts: [part] });
    await ask("b");
    assert.deepEqual(paid, []);
  });
});

describe("a tool of the page", () => {
  for (const outcome of [{ output: "here" }, { state: "output-error", errorText: "here" }]) {
    for (const way of ["alone", "messages", "posted", "transport"]) {
      it(`gives its outcome to the model, and runs once: ${Object.keys(outcome)}, ${way}`, async (t) => {
        const model = inTurn([call("locate", { exact: true })], text("done"));
        const app = start(t, { model, tools: { locate: { inputSchema } } });
        const access = await app.host.ticket([{ may: ["read", "create"], thread: app.id, runs: { agent: "chat" } }]);
        const chat = app.page(
          way === "transport"
            ? { transport: chatTransport(runlog(cluster.urls, { access, tenant: "shop", fetch: cluster.fetch })) }
            : {},
        );
        await chat.sendMessage({ text: "Hi" });
        const [first] = await app.saved(1);
        await chat.addToolOutput(
          /** @type {any} */ ({ tool: "locate", toolCallId: lastCall(chat).toolCallId, ...outcome }),
        );
        if (way === "posted")
          await (
            await app.post(
              { messages: [chat.messages[0], first?.message], message: said("Go"), posted: chat.messages },
              { fromTable: true },
            )
          ).text();
        else await chat.sendMessage(way === "alone" ? undefined : { text: "Go" });
        assert.equal(plain(model.doStreamCalls[1].prompt)[2].content[0].output.value, "here");
        const [, second] = await app.saved(2);
        const row = way === "alone" ? second : second?.previous;
        assert.deepEqual([row?.message, row?.version], [plain(chat.messages[1]), 2]);
        const onToolCall = t.mock.fn();
        const reloaded = app.page({ messages: chat.messages, onToolCall });
        await reloaded.resumeStream();
        assert.deepEqual([onToolCall.mock.callCount(), plain(reloaded.lastMessage)], [0, second?.message]);
      });
    }
  }
});

describe("a late output", () => {
  const noResult = "This call has no result. It may have had an effect.";
  /** @type {(model: ReturnType<typeof scripted>) => unknown[]} */
  const outputsIn = (model) =>
    plain(model.doStreamCalls.at(-1)?.prompt).flatMap((/** @type {any} */ { role, content }) =>
      role === "tool" ? content[0].output.value : [],
    );
  /** @type {(message: any, change: object) => any} */
  const withCall = (message, change) => ({
    ...message,
    parts: message.parts.map((/** @type {any} */ part) => (part.toolCallId ? { ...part, ...change } : part)),
  });
  const submitted = { state: "output-available", output: "Bello" };

  /**
   * Returns a chat that has shown a form, and has gone on for two turns.
   * @param {import("node:test").TestContext} t
   * @param {(app: ReturnType<typeof start>) => Chat | Promise<Chat>} [open]
   * @param {Parameters<typeof inTurn>} [later] the further replies of the model
   */
  async function withForm(t, open = (app) => app.page(), later = [text("three"), text("four")], settings = {}) {
    const model = inTurn([call("form", {}, { toolCallId: "c" })], text("one"), text("two"), ...later);
    const look = tool({ inputSchema, execute: () => "found" });
    const pay = tool({ inputSchema, needsApproval: true, execute: () => "paid" });
    const app = start(t, { model, tools: { form: { inputSchema }, look, pay }, ...settings });
    const chat = await open(app);
    for (const [i, word] of ["a", "b", "c"].entries()) {
      await chat.sendMessage({ text: word });
      await app.saved(i + 1);
    }
    assert.deepEqual([shown(chat), outputsIn(model)], ["a|input-available|b|one|c|two", [noResult]]);
    const submit = (/** @type {object} */ outcome = { output: "Bello" }) =>
      chat.addToolOutput(/** @type {any} */ ({ tool: "form", toolCallId: "c", ...outcome }));
    return { app, chat, model, submit };
  }

  /** @param {ReturnType<typeof start>} app */
  async function transportOf(app) {
    const access = await app.host.ticket([{ may: ["read", "create"], thread: app.id, runs: { agent: "chat" } }]);
    return chatTransport(runlog(cluster.urls, { access, tenant: "shop", fetch: cluster.fetch }));
  }

  /**
   * @param {import("node:test").TestContext} t
   * @param {ReturnType<typeof start>} app
   * @param {string} way how the tab sends its messages
   * @param {import("ai").ChatInit<any>} [init]
   */
  async function openIn(t, app, way, init) {
    if (way === "fromPage") return app.page(init);
    if (way === "fromTable") {
      /** @type {typeof fetch} */
      const post = (_, { body } = {}) => {
        const { messages: posted } = JSON.parse(String(body));
        const rows = posted.slice(0, -1).map((/** @type {any} */ row) => withCall(row, { state: "input-available" }));
        return app.post({ messages: rows, message: posted.at(-1), posted }, { fromTable: true });
      };
      return app.page({ ...init, transport: new DefaultChatTransport({ fetch: post }) });
    }
    const transport = await transportOf(app);
    const chat = app.page({ ...init, transport });
    if (way === "watch") t.after(transport.watch(chat));
    return chat;
  }

  for (const outcome of [{ output: "Bello" }, { state: "output-error", errorText: "Bello" }]) {
    for (const way of ["fromPage", "fromTable", "transport", "watch"]) {
      for (const message of [{ text: "d" }, undefined]) {
        it(`reaches the model and the table: ${Object.keys(outcome)}, ${way}, ${message ? "with a message" : "alone"}`, async (t) => {
          const { app, chat, model, submit } = await withForm(t, (app) => openIn(t, app, way));
          await submit(outcome);
          await chat.sendMessage(message);
          const expected = `a|${outcome.state ?? "output-available"}|b|one|c|two${message ? "|d|" : ","}three`;
          await shows(chat, expected);
          const [first, , , { earlier, previous } = {}] = /** @type {any[]} */ (await app.saved(4));
          const logged = toUIMessages(await app.host.history(app.id));
          assert.deepEqual(
            [outputsIn(model), shown({ messages: logged }), earlier, previous],
            [
              ["Bello"],
              expected,
              [previous],
              { ...previous, message: logged[1], questionId: first.questionId, version: 4 },
            ],
          );
        });
      }
    }
  }

  for (const way of ["fromPage", "watch"]) {
    it(`overwrites no reply if sendAutomaticallyWhen sends it: ${way}`, async (t) => {
      let sends = false;
      const sendAutomaticallyWhen = () => sends && !(sends = false);
      const { chat, model, submit } = await withForm(t, (app) => openIn(t, app, way, { sendAutomaticallyWhen }));
      sends = true;
      await submit();
      // As without runlog, the SDK writes into the reply with the call. `watch` then shows the log.
      await shows(
        chat,
        way === "watch" ? "a|output-available|b|one|c|two,three" : "a|output-available,three|b|one|c|two",
      );
      assert.deepEqual(outputsIn(model), ["Bello"]);
    });
  }

  for (const way of ["fromPage", "transport", "watch"]) {
    it(`of a second tab does not replace the first: ${way}`, async (t) => {
      const { app, chat, model, submit } = await withForm(t, (app) => openIn(t, app, way));
      await (await app.post({ message: withCall(chat.messages[1], submitted) })).text();
      if (way === "watch") await shows(chat, "a|output-available|b|one|c|two,three");
      await submit({ output: "Rex" });
      await chat.sendMessage({ text: "d" });
      assert.deepEqual([chat.error, heard(model)?.endsWith("d"), outputsIn(model)], [undefined, true, ["Bello"]]);
    });
  }

  it("can be redacted by the tab that has given it", async (t) => {
    const { chat, model, submit } = await withForm(t, (app) => openIn(t, app, "watch"));
    await submit();
    await chat.sendMessage({ text: "d" });
    await shows(chat, "a|output-available|b|one|c|two|d|three");
    chat.messages = chat.messages.with(1, withCall(chat.messages[1], { output: "redacted" }));
    await chat.sendMessage({ text: "e" });
    assert.deepEqual(outputsIn(model), ["redacted"]);
  });

  it("comes as the only message, but does not deny a later call", async (t) => {
    const { app, chat, model } = await withForm(t, undefined, [[call("pay")], text("three"), text("four")]);
    const post = async () => (await app.post({ message: withCall(chat.messages[1], submitted) })).text();
    await chat.sendMessage({ text: "d" });
    await post();
    assert.equal((await app.newest()).status, "waiting");
    await approve(chat);
    await shows(chat, "a|input-available|b|one|c|two|d|output-available,three");
    await post();
    assert.deepEqual(outputsIn(model), ["Bello", "paid"]);
  });

  it("has a usable form after a reload, which runs no tool", async (t) => {
    const { app, chat } = await withForm(t);
    const onToolCall = t.mock.fn();
    const messages = toUIMessages(await app.host.history(app.id));
    const rows = (await app.saved(3)).flatMap((answer) => [...(answer?.earlier ?? []), answer]);
    assert.deepEqual(
      [shown({ messages }), shown({ messages: rows.map((row) => row?.message) })],
      [shown(chat), "input-available|one|two"],
    );
    await app.page({ messages, onToolCall }).resumeStream();
    await app
      .page({ messages: messages.slice(0, 1), onToolCall })
      .resumeStream({ headers: { "x-lacks": messages[1].id } });
    const transport = await transportOf(app);
    const paged = new Chat({ id: app.id, transport, onToolCall });
    t.after(transport.watch(paged, { turns: 2 }));
    await shows(paged, "b|one|c|two");
    await transport.loadOlder(paged);
    assert.deepEqual([shown(paged), onToolCall.mock.callCount()], [shown(chat), 0]);
  });

  for (const steer of [false, true]) {
    it(`is kept during a reply, and goes with a queued message (steer: ${steer})`, async (t) => {
      const half = gate();
      const { app, chat, model, submit } = await withForm(
        t,
        (app) => openIn(t, app, "watch"),
        [[...text("three", half), call("look")], text("four"), text("five")],
        { steer },
      );
      void chat.sendMessage({ text: "d" });
      await shows(chat, "a|input-available|b|one|c|two|d|three", "streaming");
      await submit();
      void chat.sendMessage({ text: "e" });
      await until("the queue", async () => (await app.host.thread(app.id)).queued?.length);
      half.open();
      await shows(chat, `a|output-available|b|one|c|two|d|three,output-available${steer ? "|e|four" : ",four|e|five"}`);
      assert.deepEqual(outputsIn(model), ["Bello", "found"]);
    });
  }

  it("stays in a watched tab while another tab writes", async (t) => {
    const { app, chat, model, submit } = await withForm(t, (app) => openIn(t, app, "watch"));
    await submit();
    await (await app.post({ message: said("d") })).text();
    await shows(chat, "a|output-available|b|one|c|two|d|three");
    await chat.sendMessage({ text: "e" });
    assert.deepEqual(outputsIn(model), ["Bello"]);
  });

  it("is saved after the next turn if its own has failed", async (t) => {
    const { app, chat, submit } = await withForm(t, undefined, [new Error("down"), text("three")]);
    await submit();
    await chat.sendMessage({ text: "d" });
    await chat.sendMessage({ text: "e" });
    assert.deepEqual((await app.saved(4))[3]?.previous?.message, plain(chat.messages[1]));
  });

  for (const errorText of [noResult, "Oops."]) {
    it(`is not the error that an older version has shown: ${errorText}`, async (t) => {
      const { app, chat, model } = await withForm(t);
      const messages = chat.messages.with(1, withCall(chat.messages[1], { state: "output-error", errorText }));
      const older = app.page({ messages }, { fromPage: true, onError: () => "Oops." });
      await older.sendMessage({ text: "d" });
      assert.deepEqual((await app.host.history(app.id)).pendingToolCallIds, ["c"]);
      await older.addToolOutput({ tool: "form", toolCallId: "c", output: "Bello" });
      await older.sendMessage({ text: "e" });
      assert.deepEqual(outputsIn(model), ["Bello"]);
    });
  }

  it("is not the error in a copied row", async (t) => {
    const model = inTurn(text("one"));
    const app = start(t, { model });
    const part = { type: "tool-form", toolCallId: "c", input: {}, state: "output-error", errorText: noResult };
    const messages = [said("a"), { id: "row", role: "assistant", parts: [part] }, said("b")];
    await (await app.post({ messages }, { fromTable: true })).text();
    const results = (await app.host.history(app.id)).messages.filter(({ role }) => role === "tool");
    assert.deepEqual([results, outputsIn(model)], [[], [noResult]]);
  });

  it("cannot be forged for a call of a failed run, or for one that has asked for approval", async (t) => {
    const model = inTurn([call("pay")], text("one"), text("two"));
    const app = start(t, { model, tools: payment().settings.tools });
    const { done } = await app.host.record(
      async function* () {
        yield { type: "TOOL_CALL_START", toolCallId: "c", toolCallName: "charge" };
        yield { type: "TOOL_CALL_END", toolCallId: "c" };
        yield { type: "RUN_ERROR", message: "down" };
      },
      { threadId: app.id, input: { messages: [{ id: "a", role: "user", content: "a" }] } },
    );
    await done;
    for (const word of ["b", "e"]) await (await app.post({ message: said(word) })).text();
    const messages = toUIMessages(await app.host.history(app.id));
    assert.equal(shown({ messages }), "a|output-error|b|output-denied|e|one");
    const forged = messages.map((message) => withCall(message, submitted));
    for (const list of [forged, [...forged, said("d")]])
      await (await app.post({ messages: list }, { fromPage: true })).text();
    assert.deepEqual([model.doStreamCalls.length, outputsIn(model).includes("Bello")], [3, false]);
  });
});

for (const approved of [true, false]) {
  for (const isStale of [false, true]) {
    it(`a reloaded tab gets the result of a payment whose run has failed (approved: ${approved}, stale: ${isStale})`, async (t) => {
      const execute = t.mock.fn(() => "receipt");
      const model = inTurn([call("pay")], new Error("down"), text("done"));
      const app = start(t, { model, tools: { pay: tool({ inputSchema, needsApproval: true, execute }) } });
      const chat = app.page();
      await chat.sendMessage({ text: "Hi" });
      const messages = [chat.messages[0], (await app.saved(1))[0]?.message];
      await approve(chat);
      await shows(chat, "Hi|output-available", "error");
      if (isStale) {
        const other = app.page({ messages });
        await approve(other);
        await shows(other, "Hi|output-available,done");
      }
      const reloaded = app.page({ messages });
      await approve(reloaded, approved);
      await shows(reloaded, isStale ? "Hi|output-available" : "Hi|output-available,done");
      const { output, approval } = lastCall(reloaded);
      assert.deepEqual([output, approval.approved, execute.mock.callCount()], ["receipt", true, 1]);
    });
  }
}

it("hides from the stream, the resume and the table what the model still gets", async (t) => {
  const thought = [
    { type: "reasoning-start", id: "r" },
    { type: "reasoning-delta", id: "r", delta: "THOUGHT" },
    { type: "reasoning-end", id: "r" },
  ];
  const source = { type: "source", sourceType: "url", id: "u", url: "https://example.com/SOURCE" };
  const model = scripted((prompt) =>
    prompt.at(-1).role === "user" ? [...thought, source, call("work")] : text("done"),
  );
  const app = start(t, {
    model,
    tools: { work: { inputSchema, execute: () => Promise.reject(new Error("PASSWORD")) } },
  });
  const onError = () => "SORRY";
  const wordsIn = (/** @type {unknown} */ value) =>
    JSON.stringify(value)
      .match(/THOUGHT|SOURCE|PASSWORD|SORRY|tool failed/g)
      ?.join();
  for (const [wanted, options] of Object.entries({
    "THOUGHT,SOURCE,tool failed": {},
    "SOURCE,SORRY": { sendReasoning: false, onError },
    THOUGHT: { sendSources: false, redactToolErrors: true },
    "THOUGHT,tool failed": { sendSources: false, onError, redactToolErrors: false },
  })) {
    const streamed = await (await app.post({ message: said("Hi") }, options)).text();
    const resumed = await (await resumeResponse(client(), app.id, options)).text();
    const saved = await answerOf(app.host, (await app.newest()).runId, options);
    assert.deepEqual([streamed, resumed, saved, model.doStreamCalls.at(-1)?.prompt].map(wordsIn), [
      wanted,
      wanted,
      wanted,
      "THOUGHT,PASSWORD",
    ]);
  }
});

it("shows an outage after waitMs, and the chat when runlog is back", async (t) => {
  const app = start(t, { model: scripted(() => text("answer")) });
  const bound = { waitMs: 50 };
  const back = gate();
  await app.page().sendMessage({ text: "Hi" });
  const log = runlog(cluster.urls, {
    access,
    tenant: "shop",
    fetch: (...request) => back().then(() => (cluster.fetch ?? fetch)(...request)),
  });
  assert.equal((await chatResponse(log, { id: app.id, message: said("lost") }, bound)).status, 503);
  assert.equal((await resumeResponse(log, app.id, bound)).status, 503);
  await assert.rejects(stopChat(log, app.id, bound), { code: "unreachable" });
  await assert.rejects(stopChat(log, app.id, { signal: AbortSignal.timeout(1) }), { name: "TimeoutError" });
  const [reader, writer] = [chatTransport(log), chatTransport(log)].map((transport) => {
    const chat = app.page({ transport });
    t.after(transport.watch(chat, { ...bound, onError() {} }));
    return chat;
  });
  await shows(reader, "", "error");
  await writer.sendMessage({ text: "lost" });
  assert.match(String(writer.error), /has not responded/);
  back.open();
  await shows(reader, "Hi|answer");
  await (await app.post({ message: said("Ho") })).text();
  await shows(reader, "Hi|answer|Ho|answer");
});

it("counts the tokens that a tool reports", async (t) => {
  const work = tool({
    inputSchema,
    execute: (_, { step }) => step?.usage({ model: "inner", inputTokens: 1000, outputTokens: 3000 }),
  });
  const app = start(t, { model: inTurn([call("work")], text("done")), tools: { work } });
  await app.page().sendMessage({ text: "Hi" });
  const { usage } = await app.newest();
  assert.deepEqual(
    Object.fromEntries(usage.map((/** @type {any} */ { model, outputTokens }) => [model, outputTokens])),
    { inner: 3000, script: 6 },
  );
});

describe("fromPage", () => {
  /**
   * Returns the prompt for a list of ids. `a!` is the reply to `a`.
   * @type {(app: ReturnType<typeof start>, model: any) => (ids: string, answerId?: string) => Promise<unknown>}
   */
  const askWith =
    (app, model) =>
    async (ids, answerId = `${ids.at(-1)}!`) => {
      const messages = ids
        .split(" ")
        .map((id) => said(id, id.endsWith("!") ? "assistant" : id === "rule" ? "system" : "user"));
      await (await app.post({ messages }, { fromPage: true, answerId })).text();
      return heard(model);
    };

  it("follows the message before, on any branch, and keeps the logged content", async (t) => {
    let count = 0;
    const model = scripted(() => text(String(++count)));
    const ask = askWith(start(t, { model }), model);
    assert.equal(await ask("old old! a"), "old,old!,a");
    assert.equal(await ask("old old! a", "again!"), "old,old!,a");
    assert.equal(await ask("old old! a a! b"), "old,old!,a,1,b");
    assert.equal(await ask("old old! a again! rule c"), "old,old!,a,2,c");
    assert.equal(await ask("old old! a a! b"), "old,old!,a,1,b");
    assert.equal(await ask("old old! d"), "old,old!,d");
    assert.equal(await ask("old unknown! e"), "old,old!,d,6,e");
    assert.equal(await ask("f"), "f");
  });

  it("cancels the approval of the branch that it leaves", async (t) => {
    const { paid, settings } = payment();
    const app = start(t, settings);
    const chat = app.page({}, { fromPage: true });
    await chat.sendMessage({ text: "900" });
    const older = plain(chat.messages);
    chat.messages = [];
    await chat.sendMessage({ text: "90" });
    const part = older[1].parts.at(-1);
    Object.assign(part, { state: "approval-responded", approval: { ...part.approval, approved: true } });
    assert.equal((await app.post({ messages: older }, { fromPage: true })).status, 409);
    chat.messages = older;
    await chat.sendMessage({ text: "9" });
    assert.equal(heard(settings.model), "900,,,9");
    assert.deepEqual(
      [paid, (await client().thread(app.id)).interrupts.map(({ status }) => status).sort()],
      [[], ["cancelled", "cancelled", "pending"]],
    );
  });

  it("reads no other branch for a message that follows a queued one", async (t) => {
    const app = start(t, {});
    const options = /** @type {const} */ ({ agent: "absent", fromPage: true, onBusy: "enqueue" });
    await (await app.post({ messages: [said("replaced")] }, options)).body?.cancel();
    const { runId } = await app.newest();
    await client().cancel(runId);
    for (const ids of [["a"], ["a", "b"]])
      await (await app.post({ messages: ids.map((id) => said(id)) }, options)).body?.cancel();
    const fetch = t.mock.fn(cluster.fetch);
    const log = runlog(cluster.urls, { access, tenant: "shop", fetch });
    await (
      await chatResponse(log, { id: app.id, messages: [said("a"), said("b"), said("c")] }, options)
    ).body?.cancel();
    assert.deepEqual(
      fetch.mock.calls.map((one) => String(one.arguments[0])).filter((url) => url.includes(encodeURIComponent(runId))),
      [],
    );
  });

  it("is demanded for a list, unless that comes from the table", async (t) => {
    const app = start(t, {});
    for (const request of [{ messages: [said("a")] }, { messages: [], message: said("a") }])
      await assert.rejects(app.post(request), /TypeError.*fromPage.*fromTable/);
    assert.equal(await app.newest(), undefined);
  });

  it("rejects a request that lacks the frontend's list", async () => {
    await assert.rejects(
      chatResponse(client(), { id: "a", message: said("a") }, { fromPage: true }),
      /TypeError.* with message/,
    );
    await assert.rejects(
      chatResponse(client(), { id: "a", messages: [said("a")] }, { fromPage: true, fromTable: true }),
      /TypeError.* with fromTable/,
    );
  });
});

it("a repeated request leaves a queued edit alone", async (t) => {
  const app = start(t, {});
  for (const [id, key] of [
    ["a", "a"],
    ["b", "900"],
    ["b", "90"],
    ["b", "900"],
  ]) {
    await (
      await app.post({ message: { ...said(key), id } }, { agent: "absent", onBusy: "enqueue", key })
    ).body?.cancel();
  }
  assert.deepEqual(
    (await client().thread(app.id)).queued?.map(({ messages }) => messages[0].content),
    ["90"],
  );
});

it("the host of the guide gets the body, also after an approval that bypasses the route", async (t) => {
  const guide = readFileSync(new URL("../../docs/howto/ai-sdk.md", import.meta.url), "utf8");
  const modelOf = new Function("run", `${guide.match(/^const .*forwardedProps.*/m)} return modelId;`);
  const { settings } = payment();
  const app = start(t, settings);
  const agent = "picker";
  const chosen = /** @type {string[]} */ ([]);
  void app.host.serve((run) => (chosen.push(modelOf(run)), invoke(run, streamText, settings)), { agent, result: true });
  async function approveAsStaff() {
    const { interruptId } = (await client().thread(app.id)).interrupts.find(({ status }) => status === "pending") ?? {};
    const { runId } = await client().ask(
      { resume: [{ interruptId, status: "resolved", payload: { approved: true } }] },
      { threadId: app.id },
    );
    await client().result(runId);
  }
  for (const models of [["large"], ["small", "other"]]) {
    for (const modelId of models)
      await (await app.post({ message: said(modelId) }, { agent, body: { modelId } })).text();
    await approveAsStaff();
  }
  assert.deepEqual(chosen, ["large", "large", "small", "other", "small"]); // the types name the last case as a limit
});
