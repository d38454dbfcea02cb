// What a chat page needs beside a cluster: a proxy for browsers, and an agent.
import { readFileSync } from "node:fs";
import { request, createServer } from "node:http";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../js/tests/stage.js";

const repository = resolve(import.meta.dirname, "../..");

// startFront serves the page and passes requests for /v1 to one node. If that node does not respond, it uses
// another one. opened has the number of streams that browsers have opened, by path.
export async function startFront(urls) {
  const file = (name) => readFileSync(join(repository, "examples/chat-page", name));
  const front = { node: 0, opened: new Map() };
  const server = createServer((req, res) => {
    if (req.url === "/page.js") return res.setHeader("Content-Type", "text/javascript").end(file("page.js"));
    if (req.url.startsWith("/ticket")) return res.end("open"); // these nodes have no access control
    if (!req.url.startsWith("/v1/")) return res.setHeader("Content-Type", "text/html").end(file("index.html"));
    if (req.headers.accept === "text/event-stream") {
      const path = req.url.split("?")[0];
      front.opened.set(path, (front.opened.get(path) ?? 0) + 1);
    }
    const chunks = [];
    req.on("data", (c) => chunks.push(c)).on("end", () => hand(Buffer.concat(chunks), 0));
    const hand = (body, tries) => {
      const up = request(
        urls[front.node] + req.url,
        { method: req.method, headers: { ...req.headers, "content-type": "application/json" } },
        (answer) => {
          res.writeHead(answer.statusCode, answer.headers);
          answer.pipe(res);
          answer.on("error", () => res.destroy());
        },
      );
      up.on("error", () => {
        if (res.destroyed || res.headersSent || tries > 20) return res.destroy();
        front.node = (front.node + 1) % urls.length;
        setTimeout(() => hand(body, tries + 1), 50);
      });
      res.on("close", () => up.destroy());
      up.end(body);
    };
  });
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  front.url = `http://127.0.0.1:${server.address().port}/`;
  front.stop = () => (server.closeAllConnections(), new Promise((done) => server.close(done)));
  return front;
}

// startAgent claims runs. It replies to each run with the words "0 ", "1 " and so on. After half of
// the words it waits, until `proceed` is called or the run is cancelled. Each batch names its number, so a retry is
// safe.
export function startAgent(urls, words) {
  const stopped = new AbortController();
  const say = async (path, init) =>
    until(path, async () => {
      for (const url of urls) {
        const body = await fetch(url + path, { ...init, signal: stopped.signal })
          .then(async (r) => r.status < 500 && r.status !== 429 && r.json())
          .catch(() => null);
        if (body) return body;
      }
      stopped.signal.throwIfAborted();
    });
  let permits = 0;
  const answer = async ({ runId: run, epoch }) => {
    const id = "answer-" + run;
    const path = "/v1/runs/" + encodeURIComponent(run);
    const permitted = permits;
    let seq = 0;
    let cancelled = false;
    const append = (...events) =>
      say(path + "/events", {
        method: "POST",
        body: JSON.stringify(events),
        headers: { "Run-Epoch": epoch, "Producer-Id": "agent", "Producer-Epoch": 0, "Producer-Seq": seq++ },
      });
    await append({ type: "TEXT_MESSAGE_START", messageId: id, role: "assistant" });
    for (let n = 0; n < words && !cancelled; n++) {
      await append({ type: "TEXT_MESSAGE_CONTENT", messageId: id, delta: n + " " });
      if (n === words / 2)
        await until(
          "the second half",
          async () => permits > permitted || (cancelled = (await say(path)).cancelRequested),
        );
      await sleep(20);
    }
    await append(
      { type: "TEXT_MESSAGE_END", messageId: id },
      { type: "RUN_FINISHED", outcome: { type: cancelled ? "cancelled" : "success" } },
    );
  };
  const answers = [];
  const watching = (async () => {
    while (!stopped.signal.aborted) {
      const body = '{"holder":"agent","leaseMs":600000,"waitMs":1000}';
      const { runs } = await say("/v1/claims", {
        method: "POST",
        body,
        headers: { "Idempotency-Key": crypto.randomUUID() },
      });
      for (const run of runs) answers.push(answer(run).catch((e) => stopped.signal.aborted || Promise.reject(e)));
    }
  })().catch((e) => stopped.signal.aborted || Promise.reject(e));
  return {
    proceed: () => void permits++,
    async stop() {
      stopped.abort();
      await Promise.allSettled([...answers, watching]);
    },
  };
}
