// chatTransport with the SDK's own Chat. examples/use-chat has the test with React in a browser.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import {
  convertToModelMessages,
  dynamicTool,
  jsonSchema,
  lastAssistantMessageIsCompleteWithApprovalResponses,
  lastAssistantMessageIsCompleteWithToolCalls,
  readUIMessageStream,
  simulateReadableStream,
  stepCountIs,
  streamText,
  tool,
} from "ai";
import { runlog } from "@runlog/client";
import { agentEvents, chatTransport, fromUIMessages, invoke, toUIMessages } from "@runlog/client/ai-sdk";
import { eventsOf, killHosts, startHost } from "../../js/tests/hosts.js";
import { refusal, startCluster, until } from "../../js/tests/stage.js";
import { Chat, gate, heard, lastCall, plain, shown, shows } from "./chats.js";
import { call, inTurn, scripted, text, unique } from "./scripted-model.js";

/** @typedef {import("@runlog/client").Runlog} Runlog */

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {Runlog} */
let log;
/**
 * What each test leaves to end.
 * @type {Array<() => unknown>}
 */
const cleanups = [];
/** @type {unknown[]} */
const watchErrors = [];
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
async function cleanUp() {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  assert.deepEqual(watchErrors.splice(0), []);
}
afterEach(cleanUp);
after(async () => {
  await killHosts();
  await cluster.stop();
});

/**
 * Returns a watched chat. Its `unmount` does what React does.
 * @param {string} id
 * @param {Partial<import("ai").ChatInit<any>> & { client?: Runlog, watched?: boolean, turns?: number }} [options]
 */
function tab(id, { client = log, watched = true, turns, ...init } = {}) {
  const transport = /** @type {ReturnType<typeof chatTransport>} */ (init.transport ?? chatTransport(client));
  const chat = new Chat({ id, ...init, transport });
  /**
   * What `onQueue` has got last.
   * @type {import("@runlog/client/ai-sdk").QueuedMessage[]}
   */
  const queue = [];
  const unwatch = watched
    ? transport.watch(chat, {
        turns,
        onError: (error) => watchErrors.push(error),
        onQueue: (queued) => queue.splice(0, Infinity, ...queued),
      })
    : () => {};
  const unmount = () => (void chat.stop(), unwatch());
  cleanups.push(unmount);
  return Object.assign(chat, { unmount, queue, loadOlder: () => transport.loadOlder(chat) });
}

/**
 * Executes the runs of a thread.
 * @param {string} prefix
 * @param {any} settings
 * @param {Runlog} [host]
 */
function serve(prefix, settings, host = runlog(cluster.urls), agent = /** @type {string | undefined} */ (undefined)) {
  const serving = host.serve((run) => invoke(run, streamText, { stopWhen: stepCountIs(5), ...settings }), {
    prefix,
    agent,
    onEnd() {},
  });
  cleanups.push(() => host.close().then(() => serving));
  return host;
}

const inputSchema = jsonSchema({ type: "object" });
const runsOf = async (/** @type {string} */ id) =>
  /** @type {any[]} */ ((await log.thread(id)).runs).map(({ status }) => status).reverse();

describe("a chat", () => {
  it("streams the same message that the history has", async () => {
    const signed = { providerMetadata: { test: { signature: "s" } } };
    const model = inTurn(
      [
        { type: "reasoning-start", id: "r" },
        { type: "reasoning-delta", id: "r", delta: unique("hm") },
        { type: "reasoning-end", id: "r", ...signed },
        ...text("plan"),
        { type: "source", sourceType: "url", id: "u", url: "https://example.com/" },
        call("digits", {}, signed),
        call("broken"),
        call("digits", "{cut"),
      ],
      text("answer"),
    );
    /** @type {unknown[]} */
    const data = [];
    serve("same", {
      model,
      tools: {
        digits: tool({
          inputSchema,
          execute: (_, { step }) => (step?.emit({ type: "CUSTOM", name: "data-progress", value: 1 }), "42"),
        }),
        broken: tool({
          inputSchema,
          execute: () => /** @type {Promise<string>} */ (Promise.reject(new Error("no sensor"))),
        }),
      },
    });
    const chat = tab("same", { watched: false, onData: (part) => void data.push(part.data) });
    const files = [
      {
        type: /** @type {const} */ ("file"),
        mediaType: "image/png",
        filename: "a.png",
        url: "data:image/png;base64,AQL/",
      },
    ];
    await chat.sendMessage({ text: "Hi", files, metadata: { at: 1 } }, { body: { tone: "dry" } });
    const logged = toUIMessages(await log.history("same"));
    // A frontend gets no input that is not JSON.
    logged[1].parts.forEach((/** @type {any} */ part) => part.errorText?.includes("JSON") && delete part.input);
    assert.deepEqual([plain(chat.messages), chat.messages[1].id, data], [logged, `${chat.messages[0].id}-answer`, [1]]);
    assert.equal(shown(chat), "Hi|hm,plan,output-available,output-error,output-error,answer");
    const [{ runId }] = /** @type {any[]} */ ((await log.thread("same")).runs);
    assert.deepEqual(
      [
        (await eventsOf(log, runId))[0].input.forwardedProps,
        plain(model.doStreamCalls[0].prompt)[0].content[0].data.data,
      ],
      [{ tone: "dry" }, "AQL/"],
    );
  });

  it("gets the message that the SDK makes without runlog, also for the dynamic tools of MCP", async () => {
    const answers = [[...text("plan"), call("remote", { n: 1 }), call("local")], text("answer")];
    const tools = {
      remote: dynamicTool({ inputSchema, title: "Remote", metadata: { server: "mcp" }, execute: (input) => input }),
      local: tool({ inputSchema, execute: () => null }),
    };
    let own;
    for await (own of readUIMessageStream({
      stream: streamText({
        model: inTurn(...answers),
        tools,
        prompt: "Hi",
        stopWhen: stepCountIs(5),
      }).toUIMessageStream(),
    }));
    serve("own", { model: inTurn(...answers), tools });
    const chat = tab("own", { watched: false });
    await chat.sendMessage({ text: "Hi" });
    assert.deepEqual(
      [plain(chat.messages[1].parts), toUIMessages(await log.history("own"))[1].parts],
      [plain(own?.parts), plain(own?.parts)],
    );
  });

  it("loses the half reply of a host that is killed, without a reload", async () => {
    const chat = tab("killed", { watched: false });
    const sent = chat.sendMessage({ text: "Hi" });
    const { runId } = await until("the run", async () => (await log.thread("killed")).activeRun);
    const start = (/** @type {string[]} */ stopAt) =>
      startHost(new URL("invoke-host.js", import.meta.url), { urls: cluster.urls, record: { runId }, stopAt });
    const first = start(["answer"]);
    await shows(chat, "Hi|plan,output-available,output-available,answer", "streaming");
    await first.kill();
    start([]);
    await sent;
    assert.deepEqual([chat.status, plain(chat.messages)], ["ready", toUIMessages(await log.history("killed"))]);
  });

  it("keeps the text of a parallel step when another one is withdrawn", async () => {
    const host = runlog(cluster.urls);
    const failed = gate();
    void host.serve(
      (run) =>
        Promise.all([
          run.step("stays", async (step) => (step.text("sta"), await failed(), step.text("ys"))),
          run.step("fails", (step) => (step.text("goes"), assert.fail())).catch(failed.open),
        ]),
      { prefix: "parallel" },
    );
    cleanups.push(() => host.close());
    const chat = tab("parallel", { watched: false });
    await chat.sendMessage({ text: "Hi" });
    assert.deepEqual([chat.status, shown(chat)], ["ready", "Hi|stays"]);
  });

  it("loses the attempt that a recorded stream resets", async () => {
    const host = runlog(cluster.urls);
    const said = (/** @type {string} */ word) => text(word).flatMap((part) => (typeof part === "function" ? [] : part));
    const chunks = [
      { type: "start-step" },
      ...said("wrong"),
      { type: "tool-input-available", toolCallId: "c", toolName: "pay", input: {} },
      { type: "reset-step" },
      ...said("right"),
      { type: "finish" },
    ];
    void host.serve(({ runId }) => agentEvents(simulateReadableStream({ chunks }), runId), { prefix: "reset" });
    cleanups.push(() => host.close());
    const chat = tab("reset", { watched: false });
    await chat.sendMessage({ text: "Hi" });
    assert.deepEqual([chat.status, shown(chat)], ["ready", "Hi|right"]);
  });

  it("goes on after an unmount and a reload, and shows in another tab", async () => {
    const rest = gate();
    serve("reload", { model: inTurn(text("one", rest), text("two")) });
    const transport = chatTransport(log);
    const [first, other] = [tab("reload", { transport }), tab("reload")];
    void first.sendMessage({ text: "Hi" });
    await shows(first, "Hi|one", "streaming");
    first.unmount();
    const tabs = [other, tab("reload", { transport }), tab("reload")];
    for (const chat of tabs) await shows(chat, "Hi|one", "streaming");
    void other.resumeStream(); // aborts the stream before it
    rest.open();
    for (const chat of tabs) await shows(chat, "Hi|one");
    await other.sendMessage({ text: "More" });
    for (const chat of [...tabs, tab("reload")]) await shows(chat, "Hi|one|More|two");
    assert.deepEqual(await runsOf("reload"), ["completed", "completed"]);
  });

  it("cancels with stop(), keeps the text, and can ask again at once", async () => {
    const model = inTurn(text("half", gate()), text("next"));
    serve("stop", { model });
    const chat = tab("stop");
    void chat.sendMessage({ text: "Hi" });
    await shows(chat, "Hi|half", "streaming");
    await chat.stop();
    await chat.sendMessage({ text: "More" });
    await shows(chat, "Hi|half|More|next");
    assert.deepEqual([await runsOf("stop"), heard(model)], [["cancelled", "completed"], "Hi,half,More"]);
  });

  it("shows what the host has written between stop() and the cancel, before the next reply", async () => {
    const [more, written] = [gate(), gate()];
    const client = runlog(cluster.urls, {
      fetch: async (url, init) => (String(url).endsWith("/cancel") && (await written()), fetch(url, init)),
    });
    const delta = (/** @type {string} */ delta) => ({ type: "text-delta", id: "0", delta });
    serve("between", {
      model: inTurn([{ type: "text-start", id: "0" }, delta("half"), more, delta("way"), gate()], text("next", gate())),
    });
    const chat = tab("between", { client });
    void chat.sendMessage({ text: "Hi" });
    await shows(chat, "Hi|half", "streaming");
    await chat.stop();
    void chat.sendMessage({ text: "More" });
    more.open();
    await until("more text", async () => (await log.history("between")).messages[1].content === "halfway");
    written.open();
    await shows(chat, "Hi|halfway|More|next", "streaming");
  });

  it("cancels a run that is stopped before it exists", async () => {
    const chat = tab("early");
    const sent = chat.sendMessage({ parts: [{ type: "text", text: "Hi" }] });
    await Promise.all([chat.stop(), sent]);
    await until("the cancel", async () => (await runsOf("early"))[0] === "cancelled");
    await shows(chat, "Hi");
  });

  it("does not send again by itself when another tab stops a tool", async () => {
    serve("auto", { model: scripted(() => [call("slow")]), tools: { slow: tool({ inputSchema, execute: gate() }) } });
    const [first, second] = [1, 2].map(() =>
      tab("auto", { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls }),
    );
    const sent = first.sendMessage({ text: "Hi" });
    await shows(second, "Hi|input-available", "streaming");
    await second.stop();
    await sent; // it waits for automatic requests, too
    for (const chat of [first, second]) await shows(chat, "Hi|output-error");
    assert.deepEqual(await runsOf("auto"), ["cancelled"]);
  });

  it("begins a branch for regenerate and edit, which the model sees alone", async () => {
    const model = inTurn(...["a", "b", "c", "d", "e"].map((word) => text(word)));
    serve("branch", { model });
    const [chat, other] = [tab("branch"), tab("branch")];
    for (const [act, prompt, page] of /** @type {Array<[() => Promise<void>, string, string]>} */ ([
      [() => chat.sendMessage({ text: "One" }), "One", "One|a"],
      [() => chat.sendMessage({ text: "Two" }), "One,a,Two", "One|a|Two|b"],
      [() => chat.regenerate(), "One,a,Two", "One|a|Two|c"],
      [() => chat.sendMessage({ text: "Edited", messageId: chat.messages[0].id }), "Edited", "Edited|d"],
      [() => other.sendMessage({ text: "Three" }), "Edited,d,Three", "Edited|d|Three|e"],
    ])) {
      await act();
      assert.equal(heard(model), prompt);
      for (const watched of [chat, other]) await shows(watched, page);
    }
  });

  it("shows the retry of a run that was lost in the middle of its reply", async () => {
    let payments = 0;
    const model = inTurn([...text("plan"), call("pay")], text("half", gate()), text("whole"));
    const settings = { model, tools: { pay: tool({ inputSchema, execute: () => ++payments }) } };
    const host = serve("retried", settings);
    const chat = tab("retried");
    void chat.sendMessage({ text: "Hi" });
    await shows(chat, "Hi|plan,output-available,half", "streaming");
    const { runId, epoch } = await until("the run", async () => (await log.thread("retried")).activeRun);
    await fetch(`${cluster.urls[0]}/v1/runs/${runId}/lease?takeoverMs=0`, {
      method: "DELETE",
      headers: { "Run-Epoch": String(epoch) },
    });
    await until("the loss", () => chat.status === "error");
    await host.close();
    await log.retry(runId);
    serve("retried", settings);
    for (const page of [chat, tab("retried")]) await shows(page, "Hi|plan,output-available,whole");
    assert.deepEqual([payments, await runsOf("retried")], [1, ["lost", "completed"]]);
  });

  it("has the status error in each tab if the run fails, and can try again", async () => {
    serve("fails", {
      model: inTurn(text("one"), [...text("half"), { type: "error", error: new Error("secret") }], text("two")),
    });
    const [chat, other] = [tab("fails"), tab("fails")];
    await chat.sendMessage({ text: "Hi" });
    await shows(other, "Hi|one");
    await chat.sendMessage({ text: "More" });
    const tabs = [chat, other, tab("fails")]; // the last one is a reload
    for (const watched of tabs) await shows(watched, "Hi|one|More", "error");
    assert.deepEqual(
      tabs.map(({ error }) => error?.message),
      tabs.map(() => "The agent failed."),
    );
    await chat.regenerate();
    for (const watched of [...tabs, tab("fails")]) await shows(watched, "Hi|one|More|two");
  });

  it("keeps a user message that has not reached the log, so that it can be sent again", async () => {
    let refuses = false;
    const client = runlog(cluster.urls, {
      fetch: async (url, init) => (refuses && init?.method === "POST" ? refusal(403, "forbidden") : fetch(url, init)),
    });
    serve("unsent", { model: inTurn(text("one"), text("two"), text("three")) });
    const [chat, other] = [tab("unsent", { client }), tab("unsent")];
    await chat.sendMessage({ text: "Hi" });
    refuses = true;
    await chat.sendMessage({ text: "Lost" });
    assert.equal(chat.status, "error");
    await other.sendMessage({ text: "Other" });
    await shows(chat, "Hi|one|Other|two|Lost");
    refuses = false;
    await chat.regenerate();
    await shows(other, "Hi|one|Other|two|Lost|three");
  });

  for (const watched of [true, false]) {
    it(`does not send a rejected attachment again with the next message, ${watched ? "with" : "without"} watch`, async () => {
      const id = `rejected-${watched}`;
      const client = runlog(cluster.urls, {
        fetch: async (url, init) =>
          String(init?.body).length > 10_000 ? new Response("", { status: 413 }) : fetch(url, init),
      });
      serve(id, { model: inTurn(text("one"), text("two"), text("three")) });
      const chat = tab(id, { client, watched });
      await chat.sendMessage({ text: "Hi" });
      await chat.sendMessage({
        text: "Read",
        files: [
          { type: "file", mediaType: "application/pdf", url: `data:application/pdf;base64,${"A".repeat(20_000)}` },
        ],
      });
      assert.equal(/** @type {any} */ (chat.error).code, "too_large");
      for (const text of ["Without", "Thanks"]) await chat.sendMessage({ text });
      await shows(tab(id), "Hi|one|Without|two|Thanks|three");
    });
  }
});

it("a watched chat goes on when the cluster no longer has its cursor", async () => {
  let refusals = 1;
  const client = runlog(cluster.urls, {
    fetch: async (url, init) =>
      /threads.*events\?after/.test(String(url)) && refusals-- > 0
        ? refusal(416, "offset_out_of_range")
        : fetch(url, init),
  });
  serve("restored", { model: inTurn(text("one")) });
  const chat = tab("restored", { client });
  await until("another request for the events", () => refusals < 0);
  await tab("restored", { watched: false }).sendMessage({ text: "Hi" });
  await shows(chat, "Hi|one");
});

describe("setMessages", () => {
  const message = (/** @type {string} */ role, /** @type {string} */ text) => ({
    id: text,
    role,
    parts: [{ type: "text", text }],
  });
  const reworded = (/** @type {any} */ own, /** @type {string} */ text) => ({
    ...own,
    parts: own.parts.map((/** @type {any} */ part) => (part.type === "text" ? { ...part, text } : part)),
  });
  const withOutput = (/** @type {any} */ own) => ({
    ...own,
    parts: own.parts.map((/** @type {any} */ part) => (part.output ? { ...part, output: "pruned" } : part)),
  });
  const loaded = {
    id: "old",
    role: "assistant",
    metadata: { at: 1 },
    parts: [
      { type: "step-start" },
      { type: "reasoning", text: "hm", providerMetadata: { test: { signature: "s" } } },
      { type: "tool-look", toolCallId: "a", state: "output-available", input: { n: 1 }, output: "42" },
      { type: "tool-look", toolCallId: "b", state: "output-error", input: {}, errorText: "no" },
      { type: "step-start" },
      { type: "data-note", data: 1 },
      { type: "text", text: "Found" },
    ],
  };
  /** @type {Record<string, (messages: any[]) => any[]>} */
  const edits = {
    "removes the last turn": (all) => all.slice(0, -2),
    "removes the first turn": (all) => all.slice(2),
    "removes a question": (all) => all.toSpliced(2, 1),
    "removes an answer": (all) => all.toSpliced(1, 1),
    "removes everything": () => [],
    "changes a question": (all) => all.with(0, reworded(all[0], "Redacted")),
    "changes the last answer": (all) => all.with(-1, reworded(all.at(-1), "Corrected")),
    "changes the output of a tool": (all) => all.with(1, withOutput(all[1])),
    "swaps two turns": (all) => [...all.slice(2), ...all.slice(0, 2)],
    "inserts messages": (all) => [message("system", "Rules"), ...all.toSpliced(2, 0, message("user", "Aside"), loaded)],
    "appends an answer": (all) => [...all, message("assistant", "Note")],
  };
  const tools = { look: tool({ inputSchema, execute: () => ({ found: unique("it") }) }) };
  const looking = () =>
    scripted((prompt) => (prompt.at(-1).content[0].text === "One" ? [...text("plan"), call("look")] : text("answer")));

  /**
   * Sends a user message. The model must get what the SDK makes of the frontend's messages, and another tab must show
   * them.
   * @param {ReturnType<typeof tab>} chat
   * @param {ReturnType<typeof scripted>} model
   * @param {any[]} before the messages before the user message
   */
  async function asks(chat, model, before) {
    await chat.sendMessage({ text: "Next" });
    const alone = looking();
    await streamText({
      model: alone,
      tools,
      allowSystemInMessages: true,
      messages: await convertToModelMessages([...before, message("user", "Next")]),
    }).consumeStream();
    assert.deepEqual(
      [chat.error, plain(model.doStreamCalls.at(-1)?.prompt)],
      [undefined, plain(alone.doStreamCalls[0].prompt)],
    );
    const other = tab(chat.id);
    await shows(other, `${shown({ messages: [...before, message("user", "Next")] })}|answer`);
    assert.deepEqual(
      other.messages.slice(0, -2).map(({ id }) => id),
      before.map(({ id }) => id),
    );
  }

  for (const watched of [true, false]) {
    for (const [name, edit] of Object.entries(edits)) {
      it(`${name}${watched ? "" : " in a chat that is not watched"}`, async () => {
        const [id, model] = [crypto.randomUUID(), looking()];
        serve(id, { model, tools, allowSystemInMessages: true });
        const chat = tab(id, { watched });
        for (const text of ["One", "Two"]) await chat.sendMessage({ text });
        await asks(chat, model, (chat.messages = edit(chat.messages)));
        if (watched) await asks(chat, model, chat.messages);
      });
    }

    it(`initial messages reach the model, also for another reply${watched ? "" : ", in a chat that is not watched"}`, async () => {
      const [id, model, messages] = [
        crypto.randomUUID(),
        looking(),
        [message("assistant", "Welcome"), message("user", "Earlier"), loaded],
      ];
      serve(id, { model, tools });
      const chat = tab(id, { watched, messages });
      await asks(chat, model, messages);
      await chat.regenerate();
      assert.deepEqual(model.doStreamCalls[1].prompt, model.doStreamCalls[0].prompt);
      await shows(tab(id, { messages: [message("assistant", "Hello")] }), shown(chat));
    });
  }

  it("keeps its edit, and what another tab says meanwhile", async () => {
    const model = inTurn(...["a", "b", "c", "d"].map((word) => text(word)));
    serve("merge", { model });
    const [chat, other] = [tab("merge"), tab("merge", { watched: false })];
    for (const text of ["One", "Two"]) await chat.sendMessage({ text });
    chat.messages = chat.messages.slice(2);
    await other.sendMessage({ text: "Three" });
    await shows(chat, "Two|b|Three|c");
    await chat.sendMessage({ text: "Four" });
    assert.equal(heard(model), "Two,b,Three,c,Four");
  });

  it("removes a message that the frontend has loaded by itself", async () => {
    const model = looking();
    serve("rendered", { model, tools });
    const first = tab("rendered", { watched: false });
    for (const text of ["One", "Two"]) await first.sendMessage({ text });
    const messages = toUIMessages(await log.history("rendered")).toSpliced(1, 1);
    await asks(tab("rendered", { watched: false, messages }), model, messages);
  });

  it("does not let an approval pass with a changed call", async () => {
    serve("changed", {
      model: inTurn([call("refund", { sum: 900 })]),
      tools: { refund: tool({ inputSchema, needsApproval: true, execute: () => "sent" }) },
    });
    const chat = tab("changed");
    await chat.sendMessage({ text: "Hi" });
    chat.messages = chat.messages.with(1, { ...chat.lastMessage, parts: [{ ...lastCall(chat), input: { sum: 90 } }] });
    await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
    await chat.sendMessage();
    assert.match(String(chat.error), /an approval cannot be sent together with changes/);
    assert.deepEqual(await runsOf("changed"), ["waiting"]);
  });
});

describe("a frontend with the newest turns", () => {
  /**
   * Returns a chat with five turns, and a frontend that has two of them.
   * @param {string} id
   */
  async function long(id) {
    const slow = gate();
    const model = scripted((prompt) => {
      const said = prompt.at(-1).content[0].text ?? "tool";
      return said === "Pay" ? [call("pay")] : [...text(`to${said}`), ...(said === "Slow" ? [slow] : [])];
    });
    serve(id, { model, tools: { pay: tool({ inputSchema, needsApproval: true, execute: () => "paid" }) } });
    const whole = tab(id);
    for (const said of ["Oldest", "B", "C", "D", "E"]) await whole.sendMessage({ text: said });
    /** @type {string[]} */
    const downloads = [];
    const client = runlog(cluster.urls, {
      async fetch(url, init) {
        const answer = await fetch(url, init);
        if (answer.headers.get("Content-Type")?.includes("json")) downloads.push(await answer.clone().text());
        return answer;
      },
    });
    const page = tab(id, {
      client,
      turns: 2,
      sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
    });
    await shows(page, "D|toD|E|toE");
    return { whole, page, model, downloads, slow };
  }

  it("sends, approves and edits without the older ones", async () => {
    const { whole, page, model, downloads } = await long("paged");
    await page.sendMessage({ text: "Pay" });
    await page.addToolApprovalResponse({ id: lastCall(page).approval.id, approved: true });
    await shows(page, "D|toD|E|toE|Pay|output-available,totool");
    await page.sendMessage({ text: "X", messageId: page.messages[0].id });
    await page.regenerate();
    await shows(page, "X|toX");
    assert.equal(heard(model), "Oldest,toOldest,B,toB,C,toC,X");
    await shows(whole, "Oldest|toOldest|B|toB|C|toC|X|toX");
    assert.deepEqual([downloads.join().includes("toE"), downloads.join().includes("Oldest")], [true, false]);
  });

  it("loads older ones, also during a reply", async () => {
    const { page, slow } = await long("older");
    const sent = page.sendMessage({ text: "Slow" });
    await shows(page, "D|toD|E|toE|Slow|toSlow", "streaming");
    assert.deepEqual([await page.loadOlder(), shown(page)], [true, "B|toB|C|toC|D|toD|E|toE|Slow|toSlow"]);
    slow.open();
    await sent;
    assert.deepEqual(await Promise.all([page.loadOlder(), page.loadOlder()]), [false, false]);
    await shows(page, "Oldest|toOldest|B|toB|C|toC|D|toD|E|toE|Slow|toSlow");

    const newest = await log.history("older", { turns: 4 });
    const rest = await log.history("older", { turns: 4, before: newest.nextCursor });
    assert.deepEqual(
      [rest.messages.length, rest.nextCursor, [...rest.messages, ...newest.messages]],
      [4, undefined, (await log.history("older")).messages],
    );
  });

  it("follows another tab's changes of older ones, and keeps those in its own edit", async () => {
    const { whole, page, model } = await long("moved");
    whole.messages = whole.messages.toSpliced(4, 2).slice(2); // one run now has all turns
    await whole.sendMessage({ text: "F" });
    await shows(page, "E|toE|F|toF");
    await page.sendMessage({ text: "X", messageId: page.messages[0].id });
    await shows(page, "X|toX");
    assert.equal(heard(model), "B,toB,D,toD,X");
    await shows(whole, "B|toB|D|toD|X|toX");
    await whole.regenerate({ messageId: whole.messages[3].id });
    await shows(page, "B|toB|D|toD");
  });
});

describe("a message during an answer", () => {
  /**
   * @param {ReturnType<typeof tab>} chat
   * @param {number} length
   */
  const queues = (chat, length) => until(`${length} queued messages`, () => chat.queue.length === length);

  /**
   * Returns a tab whose first reply waits in its middle.
   * @param {string} id
   * @param {Parameters<typeof inTurn>} answers the later ones
   * @param {Parameters<typeof tab>[1]} [options]
   */
  async function answering(id, answers, options) {
    const rest = gate();
    const model = inTurn(text("a", rest), ...answers);
    serve(id, { model });
    const chat = tab(id, options);
    void chat.sendMessage({ text: "One" });
    await shows(chat, "One|a", "streaming");
    return { chat, model, proceed: rest.open };
  }

  it("shows in all tabs, and gets its reply next, once, without a parent", async () => {
    const [begins, ends] = [gate(), gate()];
    const { chat, model, proceed } = await answering("queue", [[begins, ...text("b", ends)], text("c")]);
    const other = tab("queue");
    const sent = Promise.all(["Two", "Three"].map((text) => chat.sendMessage({ text })));
    await queues(other, 2);
    const tabs = [chat, other, tab("queue")];
    for (const watched of tabs)
      await until("the queue", () => shown(watched) === "One|a|Two|Three" && watched.queue.length === 2);
    assert.deepEqual(
      other.queue.map(({ messageId }) => messageId),
      chat.messages.slice(2).map(({ id }) => id),
    );
    proceed();
    await shows(chat, "One|a|Two||Three", "streaming");
    begins.open();
    for (const watched of tabs) await shows(watched, "One|a|Two|b|Three", "streaming");
    ends.open();
    await sent;
    assert.equal(shown(chat), "One|a|Two|b|Three|c");
    const logged = toUIMessages(await log.history("queue"));
    for (const watched of tabs)
      await until(
        "the messages of the log",
        () => isDeepStrictEqual(plain(watched.messages), logged) && watched.status === "ready",
      );
    const { runs } = /** @type {any} */ (await log.thread("queue"));
    assert.deepEqual(
      [heard(model), runs.map((/** @type {any} */ { parentRunId }) => parentRunId)],
      ["One,a,Two,b,Three", [undefined, undefined, undefined]],
    );
  });

  it("gets its reply in a chat that is not watched", async () => {
    const { chat, model, proceed } = await answering("unwatched", [text("b")], { watched: false });
    const sent = chat.sendMessage({ text: "Two" });
    await until("the queue", async () => (await log.thread("unwatched")).queued?.length);
    proceed();
    await sent;
    assert.deepEqual([shown(chat), chat.status, heard(model)], ["One|a|Two|b", "ready", "One,a,Two"]);
  });

  it("gets its turn when stop() cancels the reply before it", async () => {
    const { chat, model } = await answering("queue-stop", [text("b", gate()), text("c")]);
    for (const text of ["Two", "Three"]) void chat.sendMessage({ text });
    await queues(chat, 2);
    await chat.stop();
    await shows(chat, "One|a|Two|b|Three", "streaming");
    await chat.stop();
    await shows(chat, "One|a|Two|b|Three|c");
    assert.deepEqual(
      [await runsOf("queue-stop"), heard(model)],
      [["cancelled", "cancelled", "completed"], "One,a,Two,b,Three"],
    );
  });

  it("can be removed and edited, but the reply before it cannot be regenerated", async () => {
    /** @type {any[]} */
    const errors = [];
    const { chat, model, proceed } = await answering("queue-edit", [text("b"), text("c")]);
    const other = tab("queue-edit", { onError: (error) => errors.push(error) });
    for (const text of ["Two", "Three", "Four"]) void chat.sendMessage({ text });
    await queues(other, 3);
    await log.cancel(other.queue[0].runId);
    await until("the removal", () => [chat, other].every((watched) => shown(watched) === "One|a|Three|Four"));
    void chat.sendMessage({ text: "Edited", messageId: chat.lastMessage.id });
    await until("the edit", () => shown(other) === "One|a|Three|Edited");
    await assert.rejects(
      chatTransport(log).sendMessages({
        chatId: "queue-edit",
        messages: chat.messages.slice(0, 1),
        trigger: "regenerate-message",
        messageId: undefined,
        abortSignal: undefined,
      }),
      { code: "thread_busy" },
    );
    void other.regenerate(); // the last message has its run already
    proceed();
    for (const watched of [chat, other]) await shows(watched, "One|a|Three|b|Edited|c");
    assert.deepEqual([model.doStreamCalls[2].prompt.length, errors], [5, []]);
  });

  it("leaves nothing in the history if it is removed", async () => {
    const { chat, model, proceed } = await answering("skipped", [text("b")]);
    const sent = chat.sendMessage({ text: "Two" });
    await queues(chat, 1);
    await log.cancel(chat.queue[0].runId);
    proceed();
    await sent;
    for (const watched of [chat, tab("skipped")]) await shows(watched, "One|a");
    assert.equal((await log.history("skipped")).messages.length, 2);
    await chat.sendMessage({ text: "Three" });
    assert.equal(heard(model), "One,a,Three");
  });

  it("denies the call that the reply before it ends with", async () => {
    const rest = gate();
    const model = inTurn([...text("a", rest), call("pay")], text("b"));
    let paid = 0;
    serve("queue-ask", { model, tools: { pay: tool({ inputSchema, needsApproval: true, execute: () => ++paid }) } });
    const tabs = [1, 2].map(() =>
      tab("queue-ask", { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses }),
    );
    for (const text of ["Pay", "Other"]) void tabs[0].sendMessage({ text });
    await queues(tabs[1], 1);
    rest.open();
    for (const chat of tabs) await shows(chat, "Pay|a,output-denied|Other|b");
    assert.deepEqual(
      [paid, model.doStreamCalls[1].prompt.map(({ role }) => role)],
      [0, ["user", "assistant", "tool", "user"]],
    );
  });

  it("gets its reply after a reply that fails", async () => {
    const rest = gate();
    serve("queue-fails", {
      model: inTurn([...text("a", rest), { type: "error", error: new Error("no credit") }], text("b")),
    });
    const chat = tab("queue-fails");
    for (const text of ["One", "Two"]) void chat.sendMessage({ text });
    await queues(chat, 1);
    rest.open();
    await shows(chat, "One|Two|b");
  });

  it("is not lost if tabs send at once, also instead of an approval", async () => {
    const model = scripted((prompt) =>
      prompt.length === 1 ? [call("pay")] : text(`to${prompt.at(-1).content[0].text}`),
    );
    serve("at-once", { model, tools: { pay: tool({ inputSchema, needsApproval: true, execute: () => "paid" }) } });
    const tabs = [0, 1, 2].map(() => tab("at-once"));
    await tabs[0].sendMessage({ text: "Pay" });
    for (const chat of tabs) await shows(chat, "Pay|approval-requested");
    await Promise.all(tabs.flatMap((chat, i) => ["A", "B"].map((letter) => chat.sendMessage({ text: letter + i }))));
    await until(
      "all answers",
      async () => (await runsOf("at-once")).filter((status) => status === "completed").length === 6,
    );
    const page = shown({ messages: toUIMessages(await log.history("at-once")) });
    assert.match(page, /^Pay\|output-denied(\|(\w\d)\|to\2){6}$/);
    for (const i of [0, 1, 2]) assert.match(page, new RegExp(`\\|A${i}.*\\|B${i}`));
    for (const chat of tabs) await shows(chat, page);
  });
});

describe("a message that the agent takes", () => {
  /**
   * @param {string} id
   * @param {number} length
   */
  const queued = (id, length) =>
    until(`${length} queued messages`, async () => (await log.thread(id)).queued?.length === length);

  /**
   * @param {string} id
   * @param {Array<ReturnType<typeof tab>>} tabs
   */
  async function showLog(id, tabs) {
    await until("the end of the run", async () => !(await log.thread(id)).activeRun);
    const logged = toUIMessages(await log.history(id));
    for (const chat of tabs)
      await until(
        "the messages of the log",
        () => isDeepStrictEqual(plain(chat.messages), logged) && chat.status === "ready" && chat.queue.length === 0,
      );
  }

  /**
   * Returns a tab whose agent waits in a tool.
   * @param {string} id
   * @param {Parameters<typeof inTurn>} answers the later ones
   * @param {Parameters<typeof tab>[1]} [options]
   */
  async function working(id, answers, options) {
    const rest = gate();
    const model = inTurn([...text("a"), call("look")], ...answers);
    const settings = {
      model,
      steer: true,
      tools: {
        look: tool({ inputSchema, execute: rest }),
        pay: tool({ inputSchema, needsApproval: true, execute: () => "paid" }),
      },
    };
    const host = serve(id, settings);
    const chat = tab(id, options);
    const sent = chat.sendMessage({ text: "One" });
    await shows(chat, "One|a,input-available", "streaming");
    /**
     * @param {Chat} sender
     * @param {string[]} texts they are taken together
     */
    async function steer(sender, ...texts) {
      const answered = Promise.all(texts.map((text) => sender.sendMessage({ text })));
      await queued(id, texts.length);
      rest.open();
      return { answered: Promise.all([sent, answered]) };
    }
    return { chat, model, steer, host, settings };
  }

  it("shows once at its position, in all tabs, after a reload and a takeover, and in the next prompt", async () => {
    const ends = gate();
    const { chat, model, steer, host, settings } = await working(
      "taken",
      [text("half", gate()), text("b", ends), text("c")],
      { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls },
    );
    const other = tab("taken", { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls });
    const { answered } = await steer(chat, "Two", "Three");
    for (const watched of [chat, other]) await shows(watched, "One|a,output-available|Two|Three|half", "streaming");
    const tabs = [chat, other, tab("taken")];
    await host.close();
    serve("taken", settings);
    for (const watched of tabs) await shows(watched, "One|a,output-available|Two|Three|b", "streaming");
    ends.open();
    await answered;
    assert.match(chat.lastMessage.parts.at(-1).text, /^b \w{8}$/);
    await showLog("taken", [...tabs, tab("taken")]);
    await other.sendMessage({ text: "Four" });
    for (const watched of tabs) await shows(watched, "One|a,output-available|Two|Three|b|Four|c");
    assert.deepEqual([heard(model), await runsOf("taken")], ["One,a,,Two,Three,b,Four", Array(4).fill("completed")]);
  });

  it("can come from another tab, again and again, and before the first reply", async () => {
    const id = "often";
    const tabs = [tab(id), tab(id)];
    const words = ["Three", "Four", "Five"];
    const model = scripted(() => (words.length > 0 ? [...text(`to${words.length}`), call("look")] : text("done")));
    for (const [i, chat] of tabs.entries()) {
      void chat.sendMessage({ text: i === 0 ? "One" : "Two" });
      await until("the run", async () => (await runsOf(id)).length > i);
    }
    const execute = () => (void tabs[words.length % 2].sendMessage({ text: String(words.shift()) }), queued(id, 1));
    serve(id, { model, steer: true, tools: { look: tool({ inputSchema, execute }) } });
    for (const chat of tabs)
      await shows(chat, "One|Two|to3,output-available|Three|to2,output-available|Four|to1,output-available|Five|done");
    await showLog(id, [...tabs, tab(id)]);
  });

  it("begins a new reply in a chat that is not watched, if that chat has sent it", async () => {
    const { chat, steer } = await working("own-take", [text("b")], { watched: false });
    await (
      await steer(chat, "Two", "Three")
    ).answered;
    assert.deepEqual([chat.status, plain(chat.messages)], ["ready", toUIMessages(await log.history("own-take"))]);
  });

  it("leaves the rest of the reply to a chat that is not watched, whoever has sent it", async () => {
    const { chat, steer } = await working("foreign", [text("b")], { watched: false });
    const other = tab("foreign", { watched: false });
    await (
      await steer(other, "Two")
    ).answered;
    assert.deepEqual([shown(chat), shown(other)], ["One|a,output-available,b", "Two|b"]);
  });

  it("is resumed by a frontend that has loaded the history itself", async () => {
    const ends = gate();
    const { chat, steer } = await working("resumed", [text("b", ends)]);
    await steer(chat, "Two");
    await shows(chat, "One|a,output-available|Two|b", "streaming");
    const reloaded = tab("resumed", { watched: false, messages: toUIMessages(await log.history("resumed")) });
    void reloaded.resumeStream();
    await shows(reloaded, "One|a,output-available|Two|b", "streaming");
    ends.open();
    await shows(chat, "One|a,output-available|Two|b");
    await showLog("resumed", [chat, reloaded]);
  });

  it("stays if the run fails, and gets another reply with regenerate and edit", async () => {
    const { chat, model, steer } = await working("taken-fails", [
      new Error("no credit"),
      text("b"),
      text("c"),
      text("d"),
    ]);
    await (
      await steer(chat, "Two")
    ).answered;
    for (const watched of [chat, tab("taken-fails")]) await shows(watched, "One|a,output-available|Two", "error");
    for (const [act, prompt, page] of /** @type {Array<[() => Promise<void>, string, string]>} */ ([
      [() => chat.regenerate(), "Two", "Two|b"],
      [() => chat.regenerate(), "Two", "Two|c"],
      [() => chat.sendMessage({ text: "Edited", messageId: chat.messages[2].id }), "Edited", "Edited|d"],
    ])) {
      await act();
      assert.equal(heard(model), `One,a,,${prompt}`);
      for (const watched of [chat, tab("taken-fails")]) await shows(watched, `One|a,output-available|${page}`);
    }
  });

  it("is stopped with the run that has taken it", async () => {
    const { chat, model, steer } = await working("taken-stop", [text("b", gate()), text("c")]);
    await steer(chat, "Two");
    await shows(chat, "One|a,output-available|Two|b", "streaming");
    await chat.stop();
    await chat.sendMessage({ text: "Three" });
    await shows(chat, "One|a,output-available|Two|b|Three|c");
    assert.deepEqual(
      [await runsOf("taken-stop"), heard(model)],
      [["cancelled", "completed", "completed"], "One,a,,Two,b,Three"],
    );
  });

  it("can get a reply with a call that needs an approval", async () => {
    const { chat, steer } = await working("taken-ask", [[call("pay")], text("b")], {
      sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
    });
    await steer(chat, "Two");
    await shows(chat, "One|a,output-available|Two|approval-requested");
    await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
    for (const watched of [chat, tab("taken-ask")])
      await shows(watched, "One|a,output-available|Two|output-available,b");
  });

  it("leaves the call open whose tool has taken it, until that has its result", async () => {
    const [returns, ends] = [gate(), gate()];
    const listen = tool({
      inputSchema,
      execute: async (_, { step }) => (await step?.inbox("reply", { waitMs: Infinity }), returns()),
    });
    serve("in-tool", { model: inTurn([call("listen")], text("b", ends)), tools: { listen } });
    const chat = tab("in-tool");
    void chat.sendMessage({ text: "One" });
    await shows(chat, "One|input-available", "streaming");
    void chat.sendMessage({ text: "Two" });
    await until("the take", async () => (await runsOf("in-tool"))[1] === "completed");
    const tabs = [chat, tab("in-tool")];
    for (const watched of tabs) await until("the open call", () => shown(watched) === "One|input-available|Two|");
    returns.open();
    for (const watched of tabs) await shows(watched, "One|output-available|Two|b", "streaming");
    ends.open();
    await shows(chat, "One|output-available|Two|b");
    await showLog("in-tool", tabs);
  });

  it("wakes a run that has no host, and frontends that have lost their connections get the reply", async () => {
    /** @type {AbortController[]} */
    const connections = [];
    const client = runlog(cluster.urls, {
      fetch(url, init) {
        if (!String(url).includes("/events?")) return fetch(url, init);
        const connection = new AbortController();
        connections.push(connection);
        return fetch(url, {
          ...init,
          signal: AbortSignal.any([connection.signal, ...(init?.signal ? [init.signal] : [])]),
        });
      },
    });
    const host = runlog(cluster.urls);
    void host.serve(
      async (run) => {
        await run.step("before", (step) => step.text("a"));
        await Promise.race([run.sleep("week", 7 * 86_400_000), run.inbox("reply", { signal: run.signal })]);
        await run.step("after", (step) => step.text("b"));
      },
      { prefix: "asleep" },
    );
    cleanups.push(() => host.close());
    const chat = tab("asleep", { client });
    void chat.sendMessage({ text: "One" });
    await until("the release", async () => (await log.thread("asleep")).activeRun?.wait?.until);
    const tabs = [chat, tab("asleep", { client })];
    for (const watched of tabs) await shows(watched, "One|a", "streaming");
    for (const connection of connections) connection.abort(new TypeError("terminated"));
    await tabs[1].sendMessage({ text: "Two" });
    for (const watched of tabs) await shows(watched, "One|a|Two|b");
  });
});

describe("a call that waits for the frontend", () => {
  const sendAutomaticallyWhen = lastAssistantMessageIsCompleteWithApprovalResponses;
  function paying() {
    const paid = /** @type {unknown[]} */ ([]);
    return { paid, tools: { pay: tool({ inputSchema, needsApproval: true, execute: (input) => paid.push(input) }) } };
  }

  it("runs once if two tabs approve, and the reply stays one message", async () => {
    const { paid, tools } = paying();
    // Some providers have only this id.
    const pay = (/** @type {number} */ n) => call("pay", { n }, { toolCallId: "call_0" });
    const rest = gate();
    serve("approve", {
      model: inTurn([...text("first"), pay(1)], [...text("second"), pay(2)], text("paid", rest)),
      tools,
    });
    const tabs = [1, 2].map(() => tab("approve", { sendAutomaticallyWhen }));
    await tabs[0].sendMessage({ text: "Pay" });
    for (const page of ["Pay|first,approval-requested", "Pay|first,output-available,second,approval-requested"]) {
      for (const chat of tabs) await shows(chat, page);
      for (const chat of tabs) void chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
    }
    const whole = "Pay|first,output-available,second,output-available,paid";
    tabs.push(tab("approve"));
    for (const chat of tabs) await shows(chat, whole, "streaming");
    rest.open();
    for (const chat of tabs) await shows(chat, whole);
    assert.deepEqual(
      [paid, await runsOf("approve")],
      [
        [{ n: 1 }, { n: 2 }],
        ["waiting", "waiting", "completed"],
      ],
    );
  });

  it("does not run again if the model fails after it, and the frontend tries again", async () => {
    const { paid, tools } = paying();
    serve("retry", {
      model: inTurn([call("pay")], [...text("half"), { type: "error", error: new Error("no credit") }], text("paid")),
      tools,
    });
    const chat = tab("retry", { sendAutomaticallyWhen });
    await chat.sendMessage({ text: "Pay" });
    await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
    await shows(chat, "Pay|output-available", "error");
    const reloaded = tab("retry");
    await shows(reloaded, "Pay|output-available", "error");
    await reloaded.sendMessage();
    await shows(chat, "Pay|output-available,paid");
    assert.equal(paid.length, 1);
  });

  it("starts no run if a tab approves after another one", async () => {
    const { paid, tools } = paying();
    serve("late", { model: inTurn([call("pay")], text("paid")), tools });
    const [late, quick] = [tab("late", { watched: false }), tab("late", { sendAutomaticallyWhen })];
    await late.sendMessage({ text: "Pay" });
    await shows(quick, "Pay|approval-requested");
    const { id } = lastCall(quick).approval;
    await quick.addToolApprovalResponse({ id, approved: true });
    await shows(quick, "Pay|output-available,paid");
    await late.addToolApprovalResponse({ id, approved: true });
    await late.sendMessage();
    assert.deepEqual([late.status, paid.length, await runsOf("late")], ["ready", 1, ["waiting", "completed"]]);
  });

  /**
   * What happens while a tab shows the call with 10.
   * @type {Record<string, (other: Chat) => Promise<unknown>>}
   */
  const overtakings = {
    message: (other) => other.sendMessage({ text: "More" }),
    regenerate: (other) => other.regenerate(),
    queued: ({ id }) =>
      log.ask({ messages: [{ id: "more", role: "user", content: "More" }] }, { threadId: id, agent: "absent" }),
    async denial(other) {
      await other.addToolApprovalResponse({ id: lastCall(other).approval.id, approved: false });
      await other.sendMessage();
    },
  };
  for (const [way, overtake] of Object.entries(overtakings)) {
    for (const ids of ["unique", "repeated"]) {
      it(`rejects the approval of a stale tab: ${way}, ${ids} ids`, async () => {
        const id = `stale-${way}-${ids}`;
        const host = runlog(cluster.urls);
        const amounts = [10, 900];
        const serving = host.serve(
          async (run) => {
            const euros = amounts.shift();
            const toolCallId = ids === "unique" ? `call-${euros}` : "call";
            await run.step("model", (step) => step.toolCall(toolCallId, "pay", { euros }));
            run.interrupt(`about-${toolCallId}`, { toolCallId });
          },
          { prefix: id, onEnd() {} },
        );
        cleanups.push(() => host.close().then(() => serving));
        const stale = tab(id, { watched: false });
        const other = tab(id);
        await stale.sendMessage({ text: "Pay" });
        await shows(other, "Pay|approval-requested");
        await overtake(other);
        await stale.addToolApprovalResponse({ id: lastCall(stale).approval.id, approved: true });
        await stale.sendMessage();
        assert.deepEqual(
          [/** @type {any} */ (stale.error)?.code, (await runsOf(id)).length],
          ["interrupt_outdated", 2],
        );
      });
    }
  }

  it("is denied by the user, or by a user message instead of an approval", async () => {
    const { paid, tools } = paying();
    serve("deny", { model: inTurn([call("pay")], [call("pay")], text("fine")), tools });
    const chat = tab("deny", { sendAutomaticallyWhen });
    await chat.sendMessage({ text: "Pay" });
    await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: false, reason: "too much" });
    await shows(chat, "Pay|output-denied,approval-requested");
    await chat.sendMessage({ text: "Other" });
    await shows(chat, "Pay|output-denied,output-denied|Other|fine");
    const { messages, interrupts } = await log.history("deny");
    assert.deepEqual([paid, messages.filter(({ metadata }) => metadata?.denied).length], [[], 2]);
    assert.deepEqual(
      interrupts.map(({ status, response }) => [status, response]),
      [
        ["resolved", { approved: false, reason: "too much" }],
        ["cancelled", undefined],
      ],
    );
  });

  it("gets its result from addToolOutput, once for all tabs", async () => {
    const model = inTurn([call("locate"), call("vibrate")], text("there"));
    serve("output", { model, tools: { locate: tool({ inputSchema }), vibrate: tool({ inputSchema }) } });
    /** @type {Chat[]} */
    const tabs = [0, 1].map((i) =>
      tab("output", {
        sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls,
        onToolCall: ({ toolCall: { toolName: tool, toolCallId } }) =>
          void tabs[i].addToolOutput(
            tool === "locate"
              ? { tool, toolCallId, output: "42" }
              : { tool, toolCallId, state: "output-error", errorText: "no motor" },
          ),
      }),
    );
    await tabs[0].sendMessage({ text: "Where" });
    for (const chat of tabs) await shows(chat, "Where|output-available,output-error,there");
    assert.deepEqual(
      plain(model.doStreamCalls[1].prompt.at(-1)).content.map((/** @type {any} */ { output }) => output),
      [
        { type: "text", value: "42" },
        { type: "error-text", value: "no motor" },
      ],
    );
    assert.deepEqual(await runsOf("output"), ["completed", "completed"]);
  });

  it("continues a reply that stopWhen has ended after its tools", async () => {
    serve("limit", {
      model: inTurn([call("look")], text("seen")),
      tools: { look: tool({ inputSchema, execute: () => 1 }) },
      stopWhen: stepCountIs(1),
    });
    const chat = tab("limit", { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls });
    await chat.sendMessage({ text: "Look" });
    await shows(chat, "Look|output-available,seen");
  });

  it("does not continue a reply whose model has said nothing after its tools", async () => {
    serve("silent", { model: inTurn([call("look")], []), tools: { look: tool({ inputSchema, execute: () => 1 }) } });
    const chat = tab("silent", { sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithToolCalls });
    await chat.sendMessage({ text: "Look" });
    assert.deepEqual([chat.status, await runsOf("silent")], ["ready", ["completed"]]);
  });
});

it("a frontend whose ticket fixes its runs sends, approves, regenerates and stops on a secure cluster", async () => {
  const secure = await startCluster({ secure: true, binary: cluster.binary });
  cleanups.push(() => secure.stop());
  const options = { fetch: secure.fetch, tenant: "acme" };
  const host = runlog(secure.urls, {
    ...options,
    access: secure.key("--may", "read,write,create", "--prefix", "acme:"),
  });
  const model = inTurn([call("pay")], text("paid"), text("again", gate()), text("hello"));
  serve(
    "",
    { model, tools: { pay: tool({ inputSchema, needsApproval: true, execute: () => "ok" }) } },
    host,
    "support",
  );
  const fixed = { agent: "support", limit: { key: "user-7", max: 1 }, metadata: { plan: "free" } };
  const access = await host.ticket([
    { may: ["read", "create"], thread: "chat", runs: { ...fixed, onBusy: "enqueue" } },
  ]);
  const chat = tab("chat", {
    client: runlog(secure.urls, { ...options, access }),
    sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  await chat.sendMessage({ text: "Pay" });
  await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
  await shows(chat, "Pay|output-available,paid");
  void chat.regenerate();
  await shows(chat, "Pay|again", "streaming");
  await chat.stop();
  const { runs } = await until("the cancel", async () =>
    host.thread("chat").then((thread) => (thread.activeRun ? undefined : /** @type {any} */ (thread))),
  );
  const records = await secure.fetch(`${secure.urls[0]}/v1/runs/acme:${runs[0].runId}/records`, {
    headers: { Authorization: `Bearer ${access}` },
  });
  assert.deepEqual([runs[0].status, records.status], ["cancelled", 403]);
  for (const { agent, limit, metadata } of runs) assert.deepEqual({ agent, limit, metadata }, fixed);

  const interrupting = await host.ticket([
    { may: ["read", "create"], thread: "other", runs: { agent: "support", onBusy: "interrupt" } },
  ]);
  const other = tab("other", { client: runlog(secure.urls, { ...options, access: interrupting }) });
  await other.sendMessage({ text: "Hi" });
  await shows(other, "Hi|hello");
});

describe("old messages", () => {
  const question = { id: "q", role: "user", parts: [{ type: "text", text: "Old" }] };
  const asking = { type: "tool-pay", toolCallId: "c", input: {}, state: "approval-requested", approval: { id: "old" } };
  const done = { type: "tool-pay", toolCallId: "d", input: {}, state: "output-available", output: 0 };
  /** @returns {any[]} */
  const stored = (/** @type {object[]} */ ...parts) => [
    question,
    { id: "a", role: "assistant", parts: [{ type: "step-start" }, ...parts] },
  ];
  const sendAutomaticallyWhen = lastAssistantMessageIsCompleteWithApprovalResponses;

  for (const way of ["watched", "unwatched", "imported"]) {
    for (const [place, before] of Object.entries({
      "a text": [{ type: "text", text: "plan" }],
      "a call": [done],
      "a step": [done, { type: "step-start" }],
    })) {
      it(`an approval after ${place} is requested again, and its tool runs once: ${way}`, async () => {
        const id = crypto.randomUUID();
        const messages = stored(...before, asking);
        const kept = place === "a text" ? "" : "output-available,";
        let paid = 0;
        if (way === "imported")
          await (
            await log.record(async () => {}, { threadId: id, input: { messages: fromUIMessages(messages) } })
          ).done;
        serve(id, {
          model: inTurn([call("pay")], text("paid")),
          tools: { pay: tool({ inputSchema, needsApproval: true, execute: () => ++paid }) },
        });
        const chat = tab(id, { messages, watched: way === "watched", sendAutomaticallyWhen });
        await chat.addToolApprovalResponse({ id: "old", approved: true });
        await shows(chat, `Old|${kept}approval-requested`);
        assert.equal(paid, 0);
        await chat.addToolApprovalResponse({ id: lastCall(chat).approval.id, approved: true });
        await shows(chat, `Old|${kept}output-available,paid`);

        const late = tab(id, { messages, watched: false });
        await late.addToolApprovalResponse({ id: "old", approved: true });
        await late.sendMessage();
        const logged = toUIMessages(await log.history(id));
        assert.deepEqual([paid, shown({ messages: logged }), logged[1].id], [1, shown(chat), "a"]);
      });
    }
  }

  for (const watched of [true, false]) {
    it(`do not come back through regenerate after a deletion (watched: ${watched})`, async () => {
      const id = crypto.randomUUID();
      const chat = tab(id, { watched });
      serve(id, { model: scripted(() => text("answer")) });
      await chat.sendMessage({ text: "Private" });
      await shows(tab(id), "Private|answer");
      await log.deleteThread(id);
      if (chat.messages.length > 0) await chat.regenerate(); // the refresh after the reply can have seen the deletion
      await chat.sendMessage({ text: "New" });
      assert.equal(shown({ messages: toUIMessages(await log.history(id)) }), "New|answer");
    });
  }

  for (const way of ["unwatched", "loading", "loaded", "begun again", "approval"]) {
    it(`do not come back after a deletion: ${way}`, async () => {
      const id = crypto.randomUUID();
      const messages = stored(asking);
      serve(id, { model: scripted(() => text("answer")) });
      await tab(id, { messages, watched: false }).sendMessage({ text: "Hi" });
      await log.deleteThread(id);
      if (way === "begun again") await tab(id, { watched: false }).sendMessage({ text: "Other" });
      const chat = tab(id, { messages, watched: way.startsWith("load") });
      if (way === "loaded") await shows(chat, "");
      if (way === "approval") {
        await chat.addToolApprovalResponse({ id: "old", approved: true });
        await chat.sendMessage();
      }
      for (const text of ["One", "Two"]) await chat.sendMessage({ text });
      assert.equal(
        shown({ messages: toUIMessages(await log.history(id)) }),
        `${way === "begun again" ? "Other|answer|" : ""}One|answer|Two|answer`,
      );
    });
  }
});

it("a hidden tab keeps no connection, and still gets its replies", async () => {
  const document = Object.assign(new EventTarget(), { visibilityState: "visible" });
  const become = (/** @type {string} */ visibilityState) =>
    Object.assign(document, { visibilityState }).dispatchEvent(new Event("visibilitychange"));
  Object.assign(globalThis, { document });
  cleanups.push(() => Reflect.deleteProperty(globalThis, "document"));
  /** @type {Array<AbortSignal | null | undefined>} */
  const streams = [];
  const client = runlog(cluster.urls, {
    fetch: (url, init) => (
      /\/events\?(?!.*live=false)/.test(String(url)) && streams.push(init?.signal),
      fetch(url, init)
    ),
  });
  const keeps = (/** @type {number} */ count) =>
    until(`${count} connections`, () => streams.filter((signal) => !signal?.aborted).length === count);
  const half = gate();
  serve("hidden", { model: inTurn(text("one", half), text("two")) });
  const chat = tab("hidden", { client });
  void chat.sendMessage({ text: "Hi" });
  await shows(chat, "Hi|one", "streaming");
  await keeps(2);
  become("hidden");
  await keeps(0);
  half.open();
  await log.ask(
    { messages: [{ id: "more", role: "user", content: "More" }] },
    { threadId: "hidden", onBusy: "enqueue" },
  );
  await shows(chat, "Hi|one|More|two");
  await keeps(0);
  become("visible");
  await keeps(1);
});
