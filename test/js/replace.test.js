// What an edit does to the runs and the approvals that it replaces. `submit` and `chatResponse` have the same rules.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { chatResponse } from "@runlog/client/ai-sdk";
import { startCluster, until } from "../../js/tests/stage.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
let key = "";
before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  key = cluster.key("--tenant", "shop", "--may", "read,write,create,delete");
});
after(() => cluster.stop());

/**
 * @typedef {(log: import("@runlog/client").Runlog, threadId: string, message: { id: string, text: string }, options:
 *   object) => Promise<unknown>} Send
 */

/** @type {Record<string, Send>} */
const senders = {
  submit: (log, threadId, { id, text }, options) =>
    log.submit({ messages: [{ id, role: "user", content: text }] }, { threadId, ...options }),
  async chatResponse(log, threadId, { id, text }, options) {
    const response = await chatResponse(
      log,
      { id: threadId, message: { id, role: "user", parts: [{ type: "text", text }] } },
      { answerId: `to ${text}`, ...options },
    );
    assert.equal(response.status, 200);
    await response.body?.cancel();
  },
};

/**
 * @param {import("node:test").TestContext} t
 * @param {Send} send
 * @param {object} [runs] of the ticket
 */
async function start(t, send, runs) {
  const threadId = crypto.randomUUID();
  const host = runlog(cluster.urls, { access: key, tenant: "shop", fetch: cluster.fetch });
  const access = await host.ticket([{ may: ["read", "create"], thread: threadId, runs }]);
  const network = { rejectsCancels: false };
  /** @type {typeof cluster.fetch} */
  const fetch = (url, init) =>
    cluster.fetch(url, network.rejectsCancels && String(url).endsWith("/cancel") ? { ...init, body: "{" } : init);
  const page = runlog(cluster.urls, { access, tenant: "shop", fetch });
  const thread = () => page.thread(threadId);
  t.after(() => host.close());
  /** @param {any} run */
  async function agent(run) {
    const text = run.messages.at(-1).content;
    if (text === "fail") throw new Error("the model is down");
    return run.interrupt(text, { reason: "approval" });
  }
  return {
    host,
    page,
    network,
    thread,
    threadId,
    serve: () => void host.serve(agent, { prefix: threadId, onEnd() {} }),
    /** @type {(id: string, text: string, options?: object) => Promise<unknown>} */
    say: (id, text, options = {}) => send(page, threadId, { id, text }, options),
    /**
     * Takes the resumed run without the package, which would end it soon after a cancel. It returns a function that
     * ends it.
     * @param {string} interruptId
     */
    async approve(interruptId) {
      const { runId } = await host.ask(
        { resume: [{ interruptId, status: "resolved", payload: { approved: true } }] },
        { threadId, agent: "absent" },
      );
      const ticket = await host.ticket([{ may: ["write"], thread: threadId }]);
      /**
       * @param {string} route
       * @param {object} body
       */
      async function post(route, body, headers = {}) {
        const init = {
          method: "POST",
          body: JSON.stringify(body),
          headers: { authorization: `Bearer ${ticket}`, ...headers },
        };
        const response = await cluster.fetch(`${cluster.urls[0]}/v1/runs/shop:${runId}/${route}`, init);
        assert.equal(response.status, 200, await response.text());
      }
      await post("lease", { holder: "test", agent: "absent", leaseMs: 60_000 });
      return () => post("events", { type: "RUN_ERROR", message: "the payment was cut off" }, { "run-epoch": "1" });
    },
    /** Returns the open approvals after all runs have ended. */
    pending: () =>
      until("the end of all runs", async () => {
        const { activeRun, interrupts } = await thread();
        return activeRun
          ? undefined
          : interrupts.filter(({ status }) => status === "pending").map(({ interruptId }) => interruptId);
      }),
  };
}

for (const [name, send] of Object.entries(senders)) {
  for (const runs of [undefined, { onBusy: "enqueue" }]) {
    describe(`${name}${runs ? " with a ticket that enqueues" : ""}`, () => {
      /** @param {import("node:test").TestContext} t */
      async function asked(t) {
        const chat = await start(t, send, runs);
        chat.serve();
        await chat.say("a", "900");
        assert.deepEqual(await chat.pending(), ["900"]);
        return chat;
      }

      it("a replaced approval stays closed if the edit fails", async (t) => {
        const { say, pending } = await asked(t);
        await say("a", "fail");
        assert.deepEqual(await pending(), []);
      });

      for (const stops of [false, true]) {
        it(`an edit does not reopen a given approval${stops ? ", also if it is stopped before its turn" : ""}`, async (t) => {
          const { page, thread, say, approve, pending } = await asked(t);
          const cutOff = await approve("900");
          await say("a", "90");
          const [edit] = (await thread()).runs;
          assert.equal(edit.wait?.for, "thread");
          if (stops) await page.cancel(edit.runId);
          await cutOff();
          assert.deepEqual(await pending(), stops ? [] : ["90"]);
        });
      }

      it("an edit does not reopen an approval whose run waits for a host", async (t) => {
        const { host, threadId, say, pending } = await asked(t);
        await host.ask(
          { resume: [{ interruptId: "900", status: "resolved", payload: { approved: true } }] },
          { threadId, agent: "absent" },
        );
        await say("a", "fail");
        assert.deepEqual(await pending(), []);
      });

      it("a repeated or rejected edit closes no approval", async (t) => {
        const { say, pending } = await asked(t);
        await say("a", "90", { key: "edit" });
        await pending();
        await say("a", "90", { key: "edit" });
        await assert.rejects(say("a", "9", { limit: "none" }), TypeError);
        assert.deepEqual(await pending(), ["90"]);
      });

      it("an edit of a queued message removes the later ones, and nothing else", async (t) => {
        const { page, say, thread } = await start(t, send, runs);
        const queue = (/** @type {string} */ id, text = id) =>
          say(id, text, { key: text, ...(name === "chatResponse" && { onBusy: "enqueue" }) });
        for (const id of ["a", "kept", "b", "c"]) await queue(id);
        const { threadId, activeRun } = await thread();
        await page.ask({ state: "a job" }, { threadId, onBusy: "enqueue" });
        for (const [id, text] of [["b", "90"], ["d"], ["b", "90"], ["b"]]) await queue(id, text);
        const now = await thread();
        assert.deepEqual(
          now.queued?.map(({ messages }) => messages[0]?.content),
          ["kept", undefined, "90", "d"],
        );
        assert.equal(now.activeRun?.runId, activeRun?.runId);
      });
    });
  }

  it(`${name}: a repeated edit cancels what the first request has left running`, async (t) => {
    const { say, thread, network } = await start(t, send, { onBusy: "enqueue" });
    await say("a", "900");
    network.rejectsCancels = true;
    await assert.rejects(say("a", "90", { key: "edit" }));
    network.rejectsCancels = false;
    await say("a", "90", { key: "edit", ...(name === "chatResponse" && { answerId: "another" }) });
    assert.deepEqual(
      (await thread()).runs.map(({ status }) => status === "cancelled"),
      [false, true],
    );
  });

  it(`${name}: an edit of an approval request keeps the settings of its run`, async (t) => {
    const { host, threadId, serve, say, thread, pending } = await start(t, send);
    serve();
    await send(host, threadId, { id: "a", text: "900" }, { limit: { key: "payments", max: 1 } });
    await pending();
    await say("a", "90");
    await pending();
    const [edit, first] = (await thread()).runs;
    assert.ok(first.limit);
    assert.deepEqual(edit.limit, first.limit);
  });

  it(`${name}: a queued message that is sent again removes no other`, async (t) => {
    const { say, thread } = await start(t, send);
    for (const id of ["a", "b", "c", "b"])
      await say(id, id, name === "chatResponse" ? { onBusy: "enqueue", answerId: crypto.randomUUID() } : {});
    assert.deepEqual(
      (await thread()).queued?.map(({ messages }) => messages[0].content),
      name === "submit" ? ["b", "c"] : ["c", "b"],
    ); // a new answerId needs a new run
  });

  it(`${name}: an edit that a busy thread rejects closes no approval`, async (t) => {
    const { host, serve, say, thread, pending } = await start(t, send, { onBusy: "reject" });
    serve();
    await say("a", "900");
    await pending();
    await host.ask({}, { threadId: (await thread()).threadId, agent: "absent" });
    await assert.rejects(say("a", "90"), { code: "thread_busy" });
    assert.equal((await thread()).interrupts[0].status, "pending");
  });
}
