// A TanStack AI frontend without its UI framework, and a server that saves the chat in the stores.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { ChatClient, fetchServerSentEvents } from "@tanstack/ai-client";
import { runlog } from "@runlog/client";
import { runlogPersistence } from "@runlog/client/tanstack";
import { startCluster, until } from "../../js/tests/stage.js";
import { routes } from "./chat-routes.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
before(async () => {
  cluster = await startCluster();
});
after(() => cluster.stop());

const words = Array.from({ length: 30 }, (_, i) => `${i} `);
const adapter = {
  kind: "text",
  name: "counter",
  model: "script",
  "~types": {},
  /** @param {any} options */
  async *chatStream({ runId, threadId }) {
    yield { type: "RUN_STARTED", runId, threadId };
    const messageId = `${runId}-answer`;
    yield { type: "TEXT_MESSAGE_START", messageId, role: "assistant" };
    for (const delta of words) {
      await sleep(30);
      yield { type: "TEXT_MESSAGE_CONTENT", messageId, delta };
    }
    while (threadId === "stop") yield await sleep(30, { type: "TEXT_MESSAGE_CONTENT", messageId, delta: "and on " });
    yield { type: "TEXT_MESSAGE_END", messageId };
    yield { type: "RUN_FINISHED", runId, threadId, finishReason: "stop" };
  },
};

/**
 * @param {string} threadId
 * @param {() => import("@runlog/client/tanstack").RunlogPersistence} [persistence]
 */
function open(threadId, persistence = () => runlogPersistence(cluster.urls)) {
  const server = routes(persistence(), adapter); // each time like a new process
  const fetchClient = /** @type {typeof fetch} */ (
    async (url, init) => {
      const request = new Request(url, init);
      if (request.url.endsWith("/api/cancel")) return server.cancel(request);
      return request.method === "POST" ? server.POST(request) : server.GET(request);
    }
  );
  const page = new ChatClient({
    threadId,
    persistence: true,
    connection: fetchServerSentEvents("http://app/api/chat", { cancelUrl: "http://app/api/cancel", fetchClient }),
  });
  page.attach();
  return page;
}

/** @param {ChatClient<any, any, any, any>} page */
const texts = (page) =>
  page.getMessages().map(({ role, parts }) => [role, parts.map((/** @type {any} */ part) => part.content).join("")]);
const whole = [
  ["user", "Count."],
  ["assistant", words.join("")],
];

/**
 * isWhole also waits for the end of the reply. Otherwise its writer and its readers could outlive the cluster.
 * @param {ChatClient<any, any, any, any>} page
 */
const isWhole = (page) =>
  until("the whole chat", () => !page.getIsLoading() && JSON.stringify(texts(page)) === JSON.stringify(whole)).catch(
    () => assert.deepEqual(texts(page), whole),
  );

it("a chat is there after a reload, during the reply and after it", async () => {
  const first = open("reload");
  void first.sendMessage("Count.");
  await until("the answer begins", () => (texts(first)[1]?.[1].length ?? 0) > 10);
  const second = open("reload");
  await isWhole(second);
  await isWhole(first);
  await isWhole(open("reload"));
});

it("stop cancels the run", async () => {
  const store = runlogPersistence(cluster.urls);
  const { log } = store;
  const cancel = log.cancel.bind(log);
  // The host must end the run, not this time limit.
  log.cancel = (runId, options) => cancel(runId, { withinMs: 600_000, ...options });
  const page = open("stop", () => store);
  void page.sendMessage("Count.");
  await until("the answer begins", () => (texts(page)[1]?.[1].length ?? 0) > 10);
  page.stop();
  await until("the run has ended", async () => (await log.thread("stop")).activeRun === null);
  const [run] = /** @type {any[]} */ ((await log.thread("stop")).runs);
  assert.equal(run.status, "cancelled");
});

it("with access control, a server needs only a key and its tenant", async () => {
  const secure = await startCluster({ secure: true });
  try {
    const access = secure.key("--tenant", "acme", "--may", "read,write,create");
    const persistence = () => runlogPersistence(secure.urls, { access, tenant: "acme", fetch: secure.fetch });
    const first = open("secure", persistence);
    void first.sendMessage("Count.");
    await until("the answer begins", () => (texts(first)[1]?.[1].length ?? 0) > 10);
    const second = open("secure", persistence);
    await isWhole(second);
    await isWhole(first);
    await isWhole(open("secure", persistence));
    const reader = runlog(secure.urls, { access, fetch: secure.fetch });
    await until("the run has ended", async () => (await reader.thread("acme:secure")).activeRun === null);
    const { runs } = /** @type {any} */ (await reader.thread("acme:secure"));
    assert.match(runs[0].runId, /^acme:run-/);
  } finally {
    await secure.stop();
  }
});
