// thread-agent.mjs as a page uses it: with a ticket for its thread, in a cluster with access control.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { runlog } from "../../js/index.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { ThreadAgent } from "./thread-agent.mjs";

let cluster, access;
before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  access = cluster.key("--tenant", "acme", "--may", "read,write,create");
});
after(() => cluster?.stop());

const client = (access) => runlog(cluster.urls, { tenant: "acme", access, fetch: cluster.fetch });

/** tab returns the agent of a page that has just loaded. `expires` gives the lifetime of its next ticket. */
const tab = (thread, expires = () => "1h") =>
  new ThreadAgent(client(() => cluster.ticket("--thread", `acme:${thread}`, "--may", "read,create", "--expires", expires())), thread);

const said = (content) => ({ id: crypto.randomUUID(), role: "user", content });
const shown = ({ messages }) => messages.flatMap(({ content }) => content || []).join("|");
const shows = (agent, wanted) => until(`${wanted} is shown`, () => shown(agent) === wanted);

function ask(agent, content) {
  agent.addMessage(said(content));
  return agent.runAgent();
}

/** serve starts a host. Its answer to "slow" stops in the middle, until `proceed` is called. */
function serve(t, prefix) {
  const host = client(access);
  let proceed;
  const rest = new Promise((resolve) => (proceed = resolve));
  const serving = host.serve((run) => echo(run, rest), { prefix, onEnd() {} });
  const close = () => host.close().then(() => serving);
  t.after(close);
  return { host, proceed, close };
}

async function echo(run, rest) {
  const [decision] = run.input.resume ?? [];
  const question = run.messages.at(-1).content;
  if (decision?.status === "resolved") return run.step("order", (step) => step.emit({ type: "STATE_DELTA", delta: [{ op: "add", path: "/ordered", value: decision.payload.approved }] }));
  await run.step("answer", async (step) => {
    step.text("re:");
    if (question.includes("slow")) await new Promise((resolve) => (rest.then(resolve), step.signal.addEventListener("abort", resolve)));
    step.signal.throwIfAborted();
    step.text(question);
  });
  if (question.includes("pizza")) run.interrupt("order", { message: "Order it?" });
}

test("a second tab joins the answer, and messages during an answer wait for their turn", async (t) => {
  const { proceed } = serve(t, "talk");
  const [first, second] = [tab("talk"), tab("talk")];
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  const joined = second.connectAgent();
  await shows(second, "slow|re:");
  const message = said("again");
  assert.deepEqual(await second.enqueue(message), await tab("talk").enqueue(message)); // a page that has reloaded sends it again
  const third = tab("talk");
  const last = ask(third, "more");
  await until("the queue", async () => (await first.log.thread("talk")).queued.length === 2);
  proceed();
  await Promise.all([answered, joined, last]);
  assert.equal(shown(first), "slow|re:slow");
  const reloaded = tab("talk");
  for (const agent of [first, second, reloaded]) await agent.connectAgent();
  assert.deepEqual([first, second, third, reloaded].map(shown), Array(4).fill("slow|re:slow|again|re:again|more|re:more"));
});

test("another tab answers a question, and gets the shared state", async (t) => {
  serve(t, "pizza");
  const [first, second] = [tab("pizza"), tab("pizza")];
  await ask(first, "pizza");
  await second.connectAgent();
  assert.deepEqual(second.pendingInterrupts.map(({ message }) => message), ["Order it?"]);
  await second.runAgent({ resume: [{ interruptId: "order", status: "resolved", payload: { approved: true } }] });
  const reloaded = tab("pizza");
  await reloaded.connectAgent();
  for (const { state, pendingInterrupts } of [second, reloaded]) assert.deepEqual([state, pendingInterrupts], [{ ordered: true }, []]);
});

test("a message during an answer cancels the question at its end", async (t) => {
  const { proceed } = serve(t, "other");
  const first = tab("other");
  const answered = ask(first, "slow pizza");
  await shows(first, "slow pizza|re:");
  await first.enqueue(said("no"));
  proceed();
  await answered;
  const reloaded = tab("other");
  await until("the second answer", () => first.log.history("other").then((history) => shown(history) === "slow pizza|re:slow pizza|no|re:no"));
  await reloaded.connectAgent();
  assert.deepEqual([shown(reloaded), reloaded.pendingInterrupts], ["slow pizza|re:slow pizza|no|re:no", []]);
});

test("an edit replaces a turn with its question, also in a tab that has the old turn", async (t) => {
  serve(t, "edit");
  const [first, second] = [tab("edit"), tab("edit")];
  await ask(first, "pizza");
  await second.connectAgent();
  first.setMessages([{ ...first.messages[0], content: "soup" }]);
  await first.runAgent({ resume: [{ interruptId: "order", status: "cancelled" }] });
  const stale = tab("edit");
  stale.setMessages([{ id: "thought", role: "reasoning", content: "replaced" }, ...second.messages]);
  await stale.connectAgent();
  for (const agent of [first, stale]) assert.deepEqual([shown(agent), agent.pendingInterrupts], ["soup|re:soup", []]);
});

test("an edit with a new id replaces a message that was stopped before its first event", async (t) => {
  const page = tab("early"), { fetch } = page;
  page.fetch = (url, init) => (page.abortRun(), fetch(url, init));
  await ask(page, "900");
  page.fetch = fetch;
  page.setMessages([]);
  serve(t, "early");
  await ask(page, "90");
  assert.equal(shown(page), "90|re:90");
});

test("a tab gets the open question of an earlier run", async (t) => {
  const { host } = serve(t, "earlier");
  const [first, second] = [tab("earlier"), tab("earlier")];
  await ask(first, "pizza");
  await host.result((await first.enqueue(said("soon"))).runId);
  await second.connectAgent();
  assert.deepEqual(second.pendingInterrupts.map(({ id }) => id), ["order"]);
});

test("a cancel keeps the text so far", async (t) => {
  serve(t, "stop");
  const [first, reloaded] = [tab("stop"), tab("stop")];
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  await first.log.cancel((await first.log.thread("stop")).activeRun.runId);
  await answered;
  await reloaded.connectAgent();
  assert.equal(shown(reloaded), "slow|re:");
});

test("the next host finishes the answer", async (t) => {
  const { close } = serve(t, "moved");
  const first = tab("moved");
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  await close();
  serve(t, "moved").proceed();
  await answered;
  await first.connectAgent();
  assert.equal(shown(first), "slow|re:slow");
});

test("a stream ends with its ticket, and the next one has the whole answer", async (t) => {
  const { host, proceed } = serve(t, "expires");
  await host.ask({ messages: [said("slow")] }, { threadId: "expires" });
  await until("the answer", async () => shown(await host.history("expires")) === "slow|re:");
  let expires = "2s";
  const page = tab("expires", () => expires);
  // On a slow machine, a ticket can expire before its first use.
  await until("the end of a stream", () => page.connectAgent().then(() => true, (error) => assert.equal(error.code, "unauthenticated")));
  expires = "1h";
  proceed();
  await until("the whole answer", () => page.connectAgent().then(() => shown(page) === "slow|re:slow"));
});
