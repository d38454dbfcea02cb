// Each reader gets each event of each route with server-sent events, also after a heartbeat of a real node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, describe, it } from "node:test";
import { HttpAgent } from "@ag-ui/client";
import { EventSource } from "eventsource";
import { runlog } from "../../js/index.js";
import { releasedPackage } from "../../js/tests/releases.js";
import { startCluster } from "../../js/tests/stage.js";

/** @typedef {{ method?: string, body?: string, headers: Record<string, string> }} Init */

const cluster = await startCluster({ single: true });
const [node] = cluster.urls;
after(() => cluster.stop());

/** @type {(path: string, body: unknown) => Promise<void>} */
async function post(path, body) {
  const response = await fetch(node + path, { method: "POST", body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

/**
 * Starts a proxy that appends a tool's result when it has passed the first heartbeat on. That event is the one at risk.
 * @param {import("node:test").TestContext} t
 * @param {string} id of a new run and of its thread
 */
async function silentTool(t, id) {
  const events = `/v1/runs/${id}/events`;
  await post(events, [
    { type: "RUN_STARTED", threadId: id, runId: id },
    { type: "TOOL_CALL_START", toolCallId: "c", toolCallName: "report" },
    { type: "TOOL_CALL_END", toolCallId: "c" },
  ]);
  const end = [
    { type: "TOOL_CALL_RESULT", messageId: "r", toolCallId: "c", content: "completed" },
    { type: "RUN_FINISHED", threadId: id, runId: id },
  ];
  const proxy = createServer(async (request, response) => {
    const gone = new AbortController();
    response.on("close", () => gone.abort());
    const { method, headers } = request;
    const body = method === "POST" ? Buffer.concat(await request.toArray()) : undefined;
    const from = await fetch(node + request.url, { method, headers, body, signal: gone.signal });
    response.writeHead(from.status, { "Content-Type": from.headers.get("Content-Type") });
    try {
      for await (const text of from.body.pipeThrough(new TextDecoderStream())) {
        response.write(text);
        if (/^:$/m.test(text) && end.length > 0) await post(events, end.splice(0));
      }
    } catch (error) {
      if (!gone.signal.aborted) throw error;
    }
    response.end();
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  return `http://127.0.0.1:${proxy.address().port}`;
}

/**
 * Fails if the next event after the heartbeat is lost. Without the end of its run, that is the result or the last change.
 * @param {AsyncIterable<unknown>} events
 */
async function expectResult(events) {
  for await (const event of events) {
    const text = typeof event === "string" ? event : JSON.stringify(event);
    if (text.includes('"completed"')) return;
    assert.doesNotMatch(text, /RUN_FINISHED/, "the result is lost");
  }
  assert.fail("the stream has ended without the result");
}

/** @type {(url: string, init: Init) => AsyncGenerator<string>} */
async function* blocksOf(url, init) {
  let rest = "";
  for await (const text of (await fetch(url, init)).body.pipeThrough(new TextDecoderStream())) {
    const blocks = (rest + text).split("\n\n");
    rest = blocks.pop();
    yield* blocks;
  }
}

/** @type {Record<string, (url: string, init: Init) => AsyncIterable<unknown>>} */
const readers = {
  async *"a reader that skips a block by its first character"(url, init) {
    for await (const block of blocksOf(url, init)) {
      if (":r".includes(block[0])) assert.doesNotMatch(block, /^data:/m, "an event is skipped");
      else yield JSON.parse(/^data:(.*)$/m.exec(block)[1]);
    }
  },

  async *"a reader that takes all that follows data:"(url, init) {
    for await (const block of blocksOf(url, init))
      if (block.includes("data:")) yield JSON.parse(block.slice(block.indexOf("data:") + "data:".length));
  },

  async *"a relay that passes on whole blocks"(url, init) {
    let heartbeats = 0;
    for await (const block of blocksOf(url, init)) {
      if (block === ":") heartbeats++;
      else if (heartbeats > 0) yield block;
    }
  },

  EventSource: (url, init) =>
    new ReadableStream({
      start(controller) {
        this.source = new EventSource(url, { fetch: (_, own) => fetch(url, { ...own, ...init }) });
        for (const name of ["message", "data"])
          this.source.addEventListener(name, ({ data }) => controller.enqueue(JSON.parse(data)));
        this.source.onerror = () => controller.enqueue("RUN_FINISHED: the stream has ended");
      },
      cancel() {
        this.source.close();
      },
    }),
};

/** @type {Record<string, (id: string) => string>} */
const routes = {
  "the events of a run": (id) => `/v1/runs/${id}/events`,
  "their envelopes": (id) => `/v1/runs/${id}/events?envelope=true`,
  "a join": (id) => `/v1/runs/${id}/events?join=snapshot`,
  "the events of a thread": (id) => `/v1/threads/${id}/events`,
  "a connect": (id) => `/v1/threads/${id}/connect`,
  "the changes": (id) => `/v1/changes?from=0&prefix=${id}`,
  "a durable stream": (id) => `/v1/stream/runs/${id}?offset=-1&live=sse`,
};

/** @type {Record<string, (log: ReturnType<typeof runlog>, id: string) => AsyncIterable<unknown>>} */
const reads = {
  tail: (log, id) => log.tail(id),
  follow: (log, id) => log.follow(id),
};

/** @type {Record<string, typeof runlog>} */
const packages = {
  "the present package": runlog,
  "the last release": (await releasedPackage(cluster.dir)("index")).runlog,
};

let runs = 0;
const newId = () => `silent-${runs++}.run`;

// All readers wait for their heartbeats at the same time.
describe("the event after a heartbeat", { concurrency: true, timeout: 120_000 }, () => {
  for (const [reader, read] of Object.entries(readers)) {
    for (const [route, pathOf] of Object.entries(routes)) {
      it(`${reader}: ${route}`, async (t) => {
        const id = newId();
        const url = (await silentTool(t, id)) + pathOf(id);
        const request = url.endsWith("/connect") ? { method: "POST", body: "{}" } : {};
        await expectResult(read(url, { ...request, headers: { Accept: "text/event-stream" } }));
      });
    }
  }

  for (const [version, open] of Object.entries(packages)) {
    for (const [call, read] of Object.entries(reads)) {
      it(`${version}: ${call}`, async (t) => {
        const id = newId();
        const log = open(await silentTool(t, id));
        t.after(() => log.close());
        await expectResult(read(log, id));
      });
    }
  }

  it("the AG-UI client: a connect", async (t) => {
    const threadId = newId();
    const agent = new HttpAgent({ url: `${await silentTool(t, threadId)}/v1/threads/${threadId}/connect`, threadId });
    await agent.runAgent();
    assert.equal(agent.messages.at(-1).content, "completed");
  });
});
