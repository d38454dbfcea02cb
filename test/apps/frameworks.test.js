// The servers of the guides to the frameworks for Python, with uvicorn and AG-UI's own client.
// ADK needs an environment of its own, so python/tests/adk_tests runs its guide.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { HttpAgent } from "@ag-ui/client";
import { runlog } from "../../js/index.js";
import { kill, until } from "../../js/tests/stage.js";
import { applySection, commandWith, sectionOf } from "./guide.js";
import { startStage } from "./stage.js";

const pages = ["pydantic-ai.md", "langgraph.md", "openai-agents.md"];

// The mock has no type annotations, so the type checker must not follow this import.
const { startMock } = await import(import.meta.resolve("../models/mock.js"));
const mock = await startMock();
/** The model refunds the order that a question names, and otherwise repeats the question. */
const model = mock.script({
  turns(/** @type {{ items: any[] }} */ { items }) {
    const [, order] = /^Refund (.*)/.exec(items.at(-1).user ?? "") ?? [];
    return [order ? { calls: [{ name: "refund", args: { order } }] } : { text: "{question}: {results}" }];
  },
});

const python = join(import.meta.dirname, "../../python");
const PATH = execFileSync(join(python, "check"), ["newest", "printenv", "PATH"], { encoding: "utf8" }).trim();
const environment = {
  PATH,
  PYTHONPATH: join(python, "src"),
  OPENAI_BASE_URL: model.url,
  OPENAI_API_KEY: "sk-test-0123456789",
  OPENAI_AGENTS_DISABLE_TRACING: "1",
};
after(() => mock.stop());

const headersOf = (/** @type {string} */ user) => ({ cookie: `user=${user}` });
const textsOf = (/** @type {HttpAgent} */ tab) => tab.messages.flatMap(({ content }) => content || []);

/** @type {(tab: HttpAgent, content: string) => Promise<unknown>} */
function say(tab, content) {
  tab.addMessage({ id: crypto.randomUUID(), role: "user", content });
  return tab.runAgent();
}

/** @param {HttpAgent} tab */
function approve(tab) {
  const [{ id }] = tab.pendingInterrupts;
  return tab.runAgent({ resume: [{ interruptId: id, status: "resolved", payload: { approved: true } }] });
}

test("each guide has the same server and the same frontend", () => {
  const sections = [...pages, "adk.md"].map((page) => sectionOf(page, "Serve the chat"));
  assert.equal(new Set(sections).size, 1);
});

for (const page of pages) describe(page, () => testGuide(page));

/** @param {string} page */
function testGuide(page) {
  /** @type {Awaited<ReturnType<typeof startStage>>} */
  let stage;
  /** @type {Awaited<ReturnType<typeof serve>>} */
  let server;
  const serve = () => stage.serve(commandWith(page, "uvicorn main:app"));

  before(async () => {
    stage = await startStage(environment);
    cpSync(join(import.meta.dirname, "frameworks"), stage.dir, { recursive: true });
    for (const heading of ["Make the", "Serve the chat"]) applySection(page, heading, stage.dir);
    server = await serve();
  });
  after(() => stage.stop());

  const open = (/** @type {string} */ threadId, user = "ana") =>
    new HttpAgent({ url: `${stage.url}/chat`, threadId, headers: headersOf(user) });

  /** @type {(threadId: string, user?: string) => Promise<HttpAgent>} */
  async function reload(threadId, user) {
    const tab = open(threadId, user);
    await tab.runAgent();
    return tab;
  }

  test("an approval outlasts a reload, and its refund a kill", async (t) => {
    t.mock.method(console, "error", () => {}); // the client logs the broken stream
    await say(open("1"), "Refund A");
    const broken = approve(await reload("1")).catch(() => {});
    const first = await stage.call("/refund/A");
    await kill(server);
    await broken;
    server = await serve();

    const reloading = reload("1");
    const second = await stage.call("/refund/A", 2);
    second.end("paid");
    const tab = await reloading;
    assert.equal(second.req.headers.key, first.req.headers.key);
    assert.deepEqual(textsOf(tab), ["Refund A", "paid", "Refund A: paid"]);
    await say(tab, "Thanks");
    assert.deepEqual((await reload("1")).messages, tab.messages);
    assert.equal(tab.messages.length, 6);
  });

  test("a Stop ends the tool, and the chat goes on", async () => {
    const tab = open("2");
    await say(tab, "Refund B");
    const replying = approve(tab);
    await stage.call("/refund/B");
    await fetch(`${stage.url}/chat/2/stop`, { method: "POST", headers: headersOf("ana") });
    await replying;
    assert.deepEqual((await reload("2")).pendingInterrupts, []);
    await say(tab, "Hello");
    assert.equal(textsOf(tab).at(-1), "Hello: ");
    assert.match(JSON.stringify(model.requests.at(-1).body), /may have taken effect/);
    assert.equal(stage.callsOf("/refund/B").length, 1);
  });

  test("another user gets another chat", async () => {
    await say(open("3"), "A secret");
    const tab = open("3", "bob");
    await say(tab, "Hello");
    assert.deepEqual(textsOf(await reload("3", "bob")), ["Hello", "Hello: "]);
    assert.doesNotMatch(JSON.stringify(model.requests.at(-1).body), /secret/);
  });

  test("a deploy lets the tool finish", async () => {
    const tab = open("4");
    await say(tab, "Refund C");
    const [{ id }] = tab.pendingInterrupts;
    const resume = [{ interruptId: id, status: /** @type {const} */ ("resolved"), payload: { approved: true } }];
    await runlog(stage.node).ask({ resume }, { threadId: "ana:4" }); // as staff do
    const call = await stage.call("/refund/C");
    const gone = kill(server, "SIGTERM");
    await until("the drain", () => server.output.includes("Waiting for application shutdown"));
    call.end("paid");
    await gone;
    server = await serve();
    assert.deepEqual(textsOf(await reload("4")), ["Refund C", "paid", "Refund C: paid"]);
    assert.equal(stage.callsOf("/refund/C").length, 1);
  });

  test("the frontend of the guide asks about the order, and approves it", async () => {
    const [, code] = /```js\n(.*?)```/s.exec(sectionOf(page, "Serve the chat")) ?? assert.fail("no frontend");
    const tab = open("5");
    /** @type {string[]} */
    const asked = [];
    const run = new Function(
      "chat",
      "threadId",
      "confirm",
      `return (async () => {${code.replace(/^const chat = .*/, "")}})()`,
    );
    const ended = run(tab, "5", (/** @type {string} */ message) => asked.push(message) > 0);
    (await stage.call("/refund/order%207")).end("paid");
    await ended;
    assert.match(asked.join(), /7/);
    assert.equal(textsOf(tab).at(-1), "Refund order 7: paid");
  });
}
