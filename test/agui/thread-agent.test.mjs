// ThreadAgent as a frontend uses it: with a ticket for its thread, in a cluster with access control.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { runlog } from "../../js/index.js";
import { install } from "../../js/tests/installed.js";
import { startCluster, until } from "../../js/tests/stage.js";

const { ThreadAgent } = await install(import.meta.dirname).load("ag-ui");

let cluster;
let access;
before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  access = cluster.key("--tenant", "acme", "--may", "read,write,create");
});
after(() => cluster?.stop());

const client = (access) => runlog(cluster.urls, { tenant: "acme", access, fetch: cluster.fetch });

/** Returns the agent of a frontend that has just loaded. `expires` gives the lifetime of its next ticket. */
const tab = (thread, expires = () => "1h") =>
  new ThreadAgent(
    client(() => cluster.ticket("--thread", `acme:${thread}`, "--may", "read,create", "--expires", expires())),
    thread,
  );

const said = (content) => ({ id: crypto.randomUUID(), role: "user", content });
const shown = ({ messages }) => messages.flatMap(({ content }) => content || []).join("|");
const shows = (agent, wanted) => until(`${wanted} is shown`, () => shown(agent) === wanted);

function ask(agent, content) {
  agent.addMessage(said(content));
  return agent.runAgent();
}

/** Starts a host. Its reply to "slow" stops in the middle, until `proceed` is called. */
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
  if (decision?.status === "resolved")
    return run.step("order", (step) =>
      step.emit({ type: "STATE_DELTA", delta: [{ op: "add", path: "/ordered", value: decision.payload.approved }] }),
    );
  await run.step("answer", async (step) => {
    step.text("re:");
    if (question.includes("slow"))
      await new Promise((resolve) => (rest.then(resolve), step.signal.addEventListener("abort", resolve)));
    step.signal.throwIfAborted();
    step.text(question);
  });
  if (question.includes("pizza")) run.interrupt("order", { message: "Order it?" });
}

test("it works in React Native, where an HttpAgent distrusts fetch", async (t) => {
  serve(t, "native");
  Object.assign(navigator, { product: "ReactNative" });
  t.after(() => delete navigator.product);
  const agent = tab("native");
  await ask(agent, "hello");
  assert.equal(shown(agent), "hello|re:hello");
});

test("a second tab joins the reply, and messages during a reply wait for their turn", async (t) => {
  const { proceed } = serve(t, "talk");
  const [first, second] = [tab("talk"), tab("talk")];
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  const joined = second.connectAgent();
  await shows(second, "slow|re:");
  const message = said("again");
  // A frontend that has reloaded sends it again.
  assert.deepEqual(await second.enqueue(message), await tab("talk").enqueue(message));
  const third = tab("talk");
  const last = ask(third, "more");
  await until("the queue", async () => (await first.log.thread("talk")).queued.length === 2);
  proceed();
  await Promise.all([answered, joined, last]);
  assert.equal(shown(first), "slow|re:slow");
  const reloaded = tab("talk");
  for (const agent of [first, second, reloaded]) await agent.connectAgent();
  assert.deepEqual(
    [first, second, third, reloaded].map(shown),
    Array(4).fill("slow|re:slow|again|re:again|more|re:more"),
  );
});

test("another tab decides on an interrupt, and gets the shared state", async (t) => {
  serve(t, "pizza");
  const [first, second] = [tab("pizza"), tab("pizza")];
  await ask(first, "pizza");
  await second.connectAgent();
  assert.deepEqual(
    second.pendingInterrupts.map(({ message }) => message),
    ["Order it?"],
  );
  await second.runAgent({ resume: [{ interruptId: "order", status: "resolved", payload: { approved: true } }] });
  const reloaded = tab("pizza");
  await reloaded.connectAgent();
  for (const { state, pendingInterrupts } of [second, reloaded])
    assert.deepEqual([state, pendingInterrupts], [{ ordered: true }, []]);
});

const order = { resume: [{ interruptId: "order", status: "resolved", payload: { approved: true } }] };

test("a decision counts only for the interrupt that the tab has got", async (t) => {
  const { host } = serve(t, "again");
  const [old, server, fresh] = [tab("again"), tab("again"), tab("again")];
  await ask(old, "one pizza");
  // A server has only the list and the run that its frontend has posted.
  Object.assign(server, { shownRunId: old.shownRunId, messages: old.messages });
  const { runId } = await old.enqueue(said("ninety pizzas"));
  await until("the second request", async () => (await host.run(runId)).ended);
  old.shownRunId = runId; // as if the tab had lost this run's stream before its end
  t.mock.method(console, "error", () => {});
  for (const agent of [old, old.clone(), server])
    await assert.rejects(agent.runAgent(order), { code: "interrupt_not_pending" });

  await host.result((await old.enqueue(said("hurry"))).runId);
  await fresh.connectAgent();
  await fresh.runAgent(order);
  assert.deepEqual(fresh.state, { ordered: true });
});

test("a message during a reply cancels the interrupt at its end", async (t) => {
  const { proceed } = serve(t, "other");
  const first = tab("other");
  const answered = ask(first, "slow pizza");
  await shows(first, "slow pizza|re:");
  await first.enqueue(said("no"));
  proceed();
  await answered;
  const reloaded = tab("other");
  await until("the second answer", () =>
    first.log.history("other").then((history) => shown(history) === "slow pizza|re:slow pizza|no|re:no"),
  );
  await reloaded.connectAgent();
  assert.deepEqual([shown(reloaded), reloaded.pendingInterrupts], ["slow pizza|re:slow pizza|no|re:no", []]);
});

test("an edit replaces a turn with its interrupt, also in a tab that has the old turn", async (t) => {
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
  const page = tab("early");
  const connect = page.log.connect.bind(page.log);
  page.log.connect = (...request) => (page.abortRun(), connect(...request));
  await ask(page, "900");
  page.log.connect = connect;
  page.setMessages([]);
  serve(t, "early");
  await ask(page, "90");
  assert.equal(shown(page), "90|re:90");
});

test("a tab gets the open interrupt of an earlier run", async (t) => {
  const { host } = serve(t, "earlier");
  const [first, second] = [tab("earlier"), tab("earlier")];
  await ask(first, "pizza");
  await host.result((await first.enqueue(said("soon"))).runId);
  await second.connectAgent();
  assert.deepEqual(
    second.pendingInterrupts.map(({ id }) => id),
    ["order"],
  );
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

for (const by of ["cancel", "abortRun"]) {
  test(`a message that ${by} stops in the queue ends its call, and is not sent again`, async (t) => {
    const thread = `unqueued-${by}`;
    const { proceed } = serve(t, thread);
    const [first, second] = [tab(thread), tab(thread)];
    const answered = ask(first, "slow");
    await shows(first, "slow|re:");
    const cancelled = ask(second, "refund");
    const { runId } = await until("the queue", async () => (await second.log.thread(thread)).queued?.[0]);
    await (by === "cancel" ? second.log.cancel(runId) : second.abortRun());
    await cancelled;
    if (by === "abortRun") await until("the message has left", () => second.messages.length === 0);
    assert.deepEqual(second.messages, []);
    proceed();
    await answered;
    await ask(second, "thanks");
    assert.equal(shown(second), "slow|re:slow|thanks|re:thanks");
  });
}

test("a message that is cancelled before its tab follows the thread ends its call", async (t) => {
  const { proceed } = serve(t, "unseen");
  const [first, second] = [tab("unseen"), tab("unseen")];
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  const follow = second.log.follow.bind(second.log);
  second.log.follow = async function* (...request) {
    await first.log.cancel((await first.log.thread("unseen")).queued[0].runId);
    yield* follow(...request);
  };
  await ask(second, "refund");
  assert.deepEqual(second.messages, []);
  proceed();
  await answered;
});

test("the next host finishes the reply", async (t) => {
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

test("a stream ends with its ticket, and the next one has the whole reply", async (t) => {
  const { host, proceed } = serve(t, "expires");
  await host.ask({ messages: [said("slow")] }, { threadId: "expires" });
  await until("the answer", async () => shown(await host.history("expires")) === "slow|re:");
  let expires = "2s";
  const page = tab("expires", () => expires);
  // On a slow machine, a ticket can expire before its first use.
  await until("the end of a stream", () =>
    page.connectAgent().then(
      () => true,
      (error) => assert.equal(error.code, "unauthenticated"),
    ),
  );
  expires = "1h";
  proceed();
  await until("the whole answer", () => page.connectAgent().then(() => shown(page) === "slow|re:slow"));
});

test("a clone has its own conversation, and knows which turns its user has removed", async (t) => {
  serve(t, "clone");
  const first = tab("clone");
  await ask(first, "one");
  const { shownRunId } = first;
  const clone = first.clone();
  clone.setMessages([]);
  await ask(clone, "two");
  assert.deepEqual([shown(clone), shown(first), first.shownRunId], ["two|re:two", "one|re:one", shownRunId]);
});

test("a clone can have another thread and ticket, and does not stop the original", async (t) => {
  const { proceed } = serve(t, "twin");
  const first = tab("twin-1");
  const answered = ask(first, "slow");
  await shows(first, "slow|re:");
  const clone = first.clone();
  clone.abortRun();
  Object.assign(clone, { threadId: "twin-2", log: tab("twin-2").log, messages: [], shownRunId: undefined });
  await ask(clone, "other");
  proceed();
  await answered;
  assert.deepEqual([first, clone].map(shown), ["slow|re:slow", "other|re:other"]);
});

test("a stop before the request creates no run, and the agent can still connect", async (t) => {
  serve(t, "sudden");
  const page = tab("sudden");
  const stopped = ask(page, "no");
  page.abortRun();
  await stopped;
  await ask(tab("sudden"), "yes");
  await page.connectAgent();
  assert.equal(shown(page), "yes|re:yes");
});

test("a tab that has loaded an empty thread keeps the first turn of another tab", async (t) => {
  serve(t, "empty");
  const page = new ThreadAgent(client(access), "empty");
  await page.connectAgent();
  await ask(tab("empty"), "one");
  await ask(page, "two");
  assert.equal(shown(page), "one|re:one|two|re:two");
});

test("wrong arguments are named", () => {
  assert.throws(() => new ThreadAgent({ url: cluster.urls[0] }), /first argument of ThreadAgent/);
  assert.throws(() => new ThreadAgent(client(access), { threadId: "chat" }), /second argument of ThreadAgent/);
});

const [stateLine] = readFileSync(new URL("../../docs/howto/chat.md", import.meta.url), "utf8").match(
  /^if \(run\.input\.state\).*/m,
);
const { takeState } = await import(
  `data:text/javascript,${encodeURIComponent(`export async function takeState(run) { ${stateLine} }`)}`
);

for (const [host, agrees, items] of [
  ["with", true, ["milk", "eggs", "tea", "rice"]],
  ["without", false, ["milk", "tea", "rice"]],
]) {
  test(`a host ${host} the guide's line has the shared state ${items}`, async (t) => {
    const thread = `state-${agrees}`;
    const log = client(access);
    const page = tab(thread);
    const reloaded = tab(thread);
    t.after(() => log.close());
    void log.serve(
      async (run) => {
        if (agrees) await takeState(run);
        const value = run.input.forwardedProps.item;
        const change = run.messages.length === 1 ? { path: "/items", value: [value] } : { path: "/items/-", value };
        await run.step("add", (step) => step.emit({ type: "STATE_DELTA", delta: [{ op: "add", ...change }] }));
      },
      { prefix: thread, onEnd() {} },
    );
    const add = (item) => (page.addMessage(said("add")), page.runAgent({ forwardedProps: { item } }));
    await add("milk");
    page.setState({ items: [...page.state.items, "eggs"] });
    await add("tea");
    assert.deepEqual(page.state.items, items.slice(0, -1));
    await log.result((await page.enqueue(said("add"), { forwardedProps: { item: "rice" } })).runId); // it has no state
    await reloaded.connectAgent();
    assert.deepEqual(reloaded.state, { items });
  });
}
