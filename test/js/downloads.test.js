// A frontend downloads each attachment at most once, and the error for a file above the limit names it.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, it } from "node:test";
import { AbstractChat } from "ai";
import { runlog } from "@runlog/client";
import { chatTransport } from "@runlog/client/ai-sdk";
import { tailChunks } from "@runlog/client/tanstack";
import { releasedPackage } from "../../js/tests/releases.js";
import { startCluster, until } from "../../js/tests/stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("@runlog/client").Runlog} */
let host;
/** @type {Promise<void>} */
let serving;
const newFile = (bytes = 30_000) => randomBytes(bytes).toString("base64");
const screenshot = newFile();
before(async () => {
  cluster = await startCluster({ single: true });
  host = runlog(cluster.urls);
  let answers = 0;
  serving = host.serve(async (run) => {
    if (run.input.forwardedProps?.takes) await run.inbox("more", { waitMs: 60_000 });
    await run.step("model", (step) => (step.text(`answer ${answers++}`), step.toolCall(run.runId, "look", {})));
    await run.tool(run.runId, () => ({ screenshot }));
  });
});
after(() =>
  host
    .close()
    .then(() => serving)
    .then(() => cluster.stop()),
);

/**
 * Returns a client that counts how often it downloads a file.
 * @param {(url: URL) => Response | undefined} [intercept]
 */
function page(intercept, connect = runlog) {
  /** @type {Array<{ text: string }>} */
  const bodies = [];
  /** @type {Array<TransformStreamDefaultController<Uint8Array>>} */
  const streams = [];
  const log = connect(cluster.urls, {
    async fetch(given, init) {
      const url = new URL(String(given));
      const body = { text: "" };
      const response = intercept?.(url) ?? (await fetch(url, init));
      bodies.push(body);
      return new Response(
        response.body?.pipeThrough(
          new TransformStream({
            start: (out) => void streams.push(out),
            transform: (bytes, out) => ((body.text += Buffer.from(bytes)), out.enqueue(bytes)),
          }),
        ),
        response,
      );
    },
  });
  return {
    log,
    downloads: (/** @type {string} */ file) => bodies.filter(({ text }) => text.includes(file)).length,
    disconnect: () => streams.splice(0).forEach((stream) => stream.error(new TypeError("the connection broke"))),
  };
}

/** @extends {AbstractChat<any>} */
class Chat extends AbstractChat {}

/**
 * @param {import("node:test").TestContext} t
 * @param {string} id
 * @param {Parameters<typeof page>[0]} [intercept]
 */
function tab(t, id, intercept, version = { runlog, chatTransport }) {
  /** @type {import("ai").ChatState<any>} */
  const state = {
    status: "ready",
    error: undefined,
    messages: [],
    snapshot: (thing) => structuredClone(thing),
    pushMessage: (message) => void (state.messages = [...state.messages, message]),
    popMessage: () => void (state.messages = state.messages.slice(0, -1)),
    replaceMessage: (i, message) => void (state.messages = state.messages.with(i, structuredClone(message))),
  };
  const own = page(intercept, version.runlog);
  const transport = version.chatTransport(own.log);
  const chat = new Chat({ id, state, transport });
  t.after(transport.watch(chat));
  return { ...own, chat };
}

const filePart = (/** @type {string} */ file) => ({
  type: /** @type {const} */ ("file"),
  mediaType: "application/pdf",
  filename: "a.pdf",
  url: `data:application/pdf;base64,${file}`,
});
const question = (/** @type {string} */ value) => ({
  id: crypto.randomUUID(),
  role: "user",
  content: [{ type: "document", source: { type: "data", value, mimeType: "application/pdf" } }],
});
const gistOf = (/** @type {Chat} */ { messages, status }) =>
  JSON.stringify([
    status,
    messages.map(({ parts }) => parts.map((/** @type {any} */ { text, url, output }) => text ?? url ?? output)),
  ]);

it("useChat reads an attachment once, in spite of edits, new replies and broken connections", async (t) => {
  const files = [newFile(), newFile()];
  const [first, second] = [tab(t, "tabs"), tab(t, "tabs")];
  const uncached = tab(t, "tabs", ({ searchParams }) => {
    searchParams.delete("attachmentMark");
    if (searchParams.has("known")) searchParams.set("known", "");
  });
  const agree = () =>
    until(
      "all tabs show the same",
      () => new Set([first, second, uncached].map(({ chat }) => gistOf(chat))).size === 1,
    );
  for (const file of files) await first.chat.sendMessage({ text: "Read", files: [filePart(file)] }).then(agree);
  await second.chat.regenerate().then(agree);
  for (const { disconnect } of [first, second]) disconnect();
  await second.chat
    .sendMessage({ text: "Read again", files: [filePart(files[0])], messageId: first.chat.messages[0].id })
    .then(agree);
  await first.chat.sendMessage({ text: "Thanks" }).then(agree);
  assert.deepEqual([first.chat.messages.length, first.chat.messages[0].parts[0].url], [4, filePart(files[0]).url]);
  assert.deepEqual(
    [first, second].map(({ downloads }) => [...files, screenshot].map(downloads)),
    [
      [0, 0, 1],
      [1, 1, 1],
    ],
  );
});

it("a frontend with the package of the last release shares a chat with a new one", async (t) => {
  const load = releasedPackage(cluster.dir);
  const old = tab(t, "versions", undefined, { ...(await load("index")), ...(await load("ai-sdk")) }).chat;
  const present = tab(t, "versions").chat;
  const agree = () => until("both tabs show the same", () => gistOf(old) === gistOf(present));
  const files = [filePart(newFile()), filePart(newFile())];
  await old.sendMessage({ text: "Read", files: [files[0]] }).then(agree);
  await present.sendMessage({ text: "Read", files: [files[1]] }).then(agree);
  await old.regenerate().then(agree);
  assert.deepEqual(
    [old.status, old.messages.map(({ parts }) => parts[0].url)],
    ["ready", [files[0].url, undefined, files[1].url, undefined]],
  );
});

it("a host reads only what is new in a long thread", async (t) => {
  const { log, downloads } = page();
  const long = "long ".repeat(30_000);
  t.after(() => log.close());
  void log.serve(
    (run) =>
      run.messages
        .splice(0)
        .map(({ content }) => String(content).slice(0, 4))
        .join(),
    { agent: "reader", result: true },
  );
  const say = async (/** @type {string} */ content, options = {}) =>
    host.result(
      (
        await host.ask(
          { messages: [{ id: crypto.randomUUID(), role: "user", content }] },
          { threadId: "long", agent: "reader", ...options },
        )
      ).runId,
    );
  await say(long, { runId: "long-1" });
  await say("two");
  assert.deepEqual(
    [await say("more"), await say("edit", { parentRunId: "long-1" }), downloads(long)],
    ["long,two,more", "long,edit", 2],
  );
});

it("thread, history, follow, connect and tailChunks share an attachment", async () => {
  const { log, downloads } = page();
  const files = [newFile(), newFile()];
  const threadId = "readers";
  const { runId } = await host.ask({ messages: [question(files[0])], forwardedProps: { takes: true } }, { threadId });
  await host.ask({ messages: [question(files[1])] }, { threadId, onBusy: "enqueue" });
  const upToEnd = async (/** @type {AsyncIterable<any>} */ items) => {
    const all = [];
    for await (const item of items) if (all.push(item) && (item.event ?? item).type === "RUN_FINISHED") break;
    return all;
  };
  const read = await Promise.all([upToEnd(log.follow(threadId)), upToEnd(tailChunks(log, runId))]);
  const answers = [
    ...read,
    await log.thread(threadId),
    await log.history(threadId),
    await (await log.connect({ threadId })).text(),
  ];
  const wanted = [...files, screenshot];
  for (const answer of answers)
    assert.deepEqual(
      wanted.map((file) => JSON.stringify(answer).includes(file)),
      [true, true, true],
    );
  assert.deepEqual(wanted.map(downloads), [1, 1, 1]);
  (await log.thread(threadId)).messages[0].content[0].source.value = "changed by the program";
  assert.deepEqual(await log.thread(threadId), await (await fetch(`${cluster.urls[0]}/v1/threads/${threadId}`)).json());
});

it("an event with a delta keeps its attachment", async () => {
  const rawEvent = { data: newFile() };
  const threadId = "deltas";
  await (
    await host.record(() => [{ type: "TEXT_MESSAGE_CHUNK", messageId: "m", delta: "Look", rawEvent }], { threadId })
  ).done;
  for await (const { event } of page().log.follow(threadId))
    if (event.type === "TEXT_MESSAGE_CHUNK") return assert.deepEqual(event.rawEvent, rawEvent);
});

it("a frontend reads everything if it cannot get an attachment", async () => {
  const { log } = page((url) =>
    url.pathname.endsWith("/attachments") ? Response.json({ attachments: {} }) : undefined,
  );
  const asked = question(newFile());
  const { runId } = await host.ask({ messages: [asked] }, { threadId: "lacking" });
  const [tailed, followed] = [tailChunks(log, runId), log.follow("lacking")];
  const got = [
    /** @type {any} */ ((await tailed.next()).value).input,
    /** @type {any} */ ((await followed.next()).value).event.input,
    await log.history("lacking"),
  ];
  await Promise.all([tailed.return(), followed.return()]);
  assert.deepEqual(
    got.map(({ messages }) => messages[0]),
    [asked, asked, asked],
  );
});

it("the error for files above a limit names the largest one", async (t) => {
  const { chat } = tab(t, "large");
  await chat.sendMessage({
    text: "Read",
    files: [{ ...filePart("A".repeat(4e6)), filename: "b.pdf" }, filePart("A".repeat(16e6))],
  });
  assert.match(String(chat.error), /"a.pdf" has 12.0 MB, and all 2 have 15.0 MB, but .* 12 MB together.* URLs/);
  const { log } = page(({ pathname }) => (pathname === "/v1/runs" ? new Response("", { status: 413 }) : undefined));
  await assert.rejects(log.ask({ messages: [question(newFile())] }), {
    code: "too_large",
    message: /proxy .*"application\/pdf" has 30 kB/,
  });
});
