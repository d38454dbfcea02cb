// @ts-check
// Hosts are killed while prompts are running. They must leave nothing behind.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { random } from "../../js/tests/stage.js";
import { Client, ask } from "./client.mjs";
import { Stage, alive, until } from "./stage.mjs";

const stage = new Stage();
before(() => stage.start());
after(() => stage.stop());

/**
 * Returns the requests of one kind that the scripted agent has received.
 * @param {string} dir
 * @param {string} kind
 * @returns {string[]}
 */
function journal(dir, kind) {
  const lines = readFileSync(join(dir, "journal"), "utf8")
    .trim()
    .split("\n")
    .map((line) => String(JSON.parse(line)));
  return lines.filter((line) => line.startsWith(kind + " ")).map((line) => line.slice(kind.length + 1));
}

/**
 * Creates a folder for an agent. Hosts take over only the runs of their agent, so the tests can run at the same time.
 * @param {string} name
 * @param {string} [agent]
 */
function disk(name, agent = name) {
  const dir = join(stage.dir, name);
  mkdirSync(dir);
  return { name, agent, env: { SCRIPTED_AGENT_DIR: dir }, dir };
}

/** @param {import("./stage.mjs").Host} host */
const connect = (host) => Client.connect(host.url, { agent: host.options.agent });

describe("a host", { concurrency: 3 }, () => {
  test("a prompt in progress continues, and its calls are marked as interrupted", { timeout: 120_000 }, async () => {
    const at = disk("continue");
    const host = await stage.host(at);
    const client = await connect(host);
    const session = await client.session();
    const done = ask(session, "say a; stuck rm");
    await until("the call", () => client.updates.some((u) => u.status === "in_progress"));
    await host.killWorker();
    assert.equal(await done, "end_turn");
    await until("the result", () =>
      client.updates.some((u) => u.status === "failed" && /interrupted/.test(u.rawOutput)),
    );
    assert.equal(journal(at.dir, "call").length, 1, "nothing runs twice");
    assert.match(journal(at.dir, "prompt")[1], /may have taken effect: rm/);
    assert.equal(await ask(session, "recall"), "end_turn");
    await host.stop();
  });

  test("with --interrupted fail, it ends with one error", { timeout: 120_000 }, async () => {
    const host = await stage.host({ ...disk("fail"), flags: ["--interrupted", "fail"] });
    const client = await connect(host);
    const session = await client.session();
    const done = ask(session, "stuck rm").then(
      () => null,
      (e) => e,
    );
    await until("the call", () => client.updates.some((u) => u.status === "in_progress"));
    await host.killWorker();
    const failed = await done;
    assert.equal(failed?.data?.code, "host_lost");
    assert.equal(await ask(session, "say b"), "end_turn");
    await host.stop();
  });

  test("an interrupt that is open stays open", { timeout: 120_000 }, async () => {
    const at = disk("question");
    const host = await stage.host(at);
    const client = await connect(host);
    const session = await client.sdk.createSession({ agent: at.agent, cwd: "/tmp" });
    const question = new Promise((asked) => session.onPermissionRequest(asked));
    const done = ask(session, "say a; ask");
    const { id } = await question;
    await host.killWorker();
    await session.respondPermission(id, "once");
    assert.equal(await done, "end_turn");
    assert.match(journal(at.dir, "prompt").at(-1) ?? "", /The answer is: Yes/);
    await host.stop();
  });

  test("a login outlives the worker", { timeout: 120_000 }, async () => {
    const at = disk("login");
    const host = await stage.host({ ...at, env: { ...at.env, SCRIPTED_AGENT_CAN: "load,login" } });
    await host.post({ id: 1, method: "authenticate", params: { methodId: "key" } });
    await host.killWorker();
    const client = await connect(host);
    assert.equal(await ask(await client.session(), "say a"), "end_turn");
    assert.equal(journal(at.dir, "authenticate").length, 2);
    await host.stop();
  });

  test("a background job that has ended leaves the process table", { timeout: 120_000 }, async () => {
    const at = disk("zombie");
    const host = await stage.host(at);
    const client = await connect(host);
    assert.equal(await ask(await client.session(), "orphan 600000"), "end_turn");
    const pid = Number(journal(at.dir, "orphan")[0]);
    process.kill(pid, "SIGTERM");
    await until("the end of the job", () => !existsSync(`/proc/${pid}`));
    await host.stop();
  });

  test(
    "a key with read, write and create is enough, and the agent does not get it",
    { timeout: 180_000 },
    async (t) => {
      const secure = await new Stage().start({ secure: true });
      t.after(() => secure.stop());
      const file = join(secure.dir, "key.json");
      secure.cluster.key("--tenant", "acme", "--may", "read,write,create", "-o", file);
      const host = await secure.host({ env: { RUNLOG_ACCESS: file } });
      const session = await (await connect(host)).session();
      await host.killWorker();
      assert.equal(await ask(session, "say a"), "end_turn");
      assert.doesNotMatch(
        readFileSync(`/proc/${journal(secure.dir, "start").at(-1)}/environ`, "utf8"),
        /RUNLOG_ACCESS/,
      );
    },
  );

  test("5,000 updates at once arrive once each, although the host dies", { timeout: 180_000 }, async () => {
    const host = await stage.host(disk("many"));
    const client = await connect(host);
    const session = await client.session();
    assert.equal(await ask(session, "many 5000"), "end_turn");
    await until("all updates", () => client.updates.at(-1)?.content?.text === "4999 ");
    assert.equal(client.said(), Array.from({ length: 5000 }, (_, i) => `${i} `).join(""));
    const done = ask(session, "many 5000; stuck x");
    await until("some updates", () => client.updates.length > 500);
    await host.killWorker();
    assert.equal(await done, "end_turn");
    await until("the end", () => client.updates.at(-1)?.content?.text === "ok");
    const thread = (await stage.get(`/v1/threads/${session.agentSessionId}?consistency=linearizable`)).messages;
    const logged = thread
      .filter((/** @type {any} */ m) => m.role === "assistant")
      .slice(1)
      .map((/** @type {any} */ m) => m.content ?? "")
      .join("");
    assert.equal(client.said(), logged, "the client was told what the log has");
    await host.stop();
  });

  test("ten kills in a row", { timeout: 300_000 }, async () => {
    const host = await stage.host(disk("ten"));
    const client = await connect(host);
    const session = await client.session();
    const next = random(1);
    for (let i = 0; i < 10; i++) {
      const done = ask(session, `sleep ${Math.floor(next() * 300)}; say ${i}`);
      await sleep(next() * 400);
      await host.killWorker();
      assert.equal(await done, "end_turn", `prompt ${i}`);
    }
    assert.equal(await ask(session, "recall"), "end_turn");
    await host.stop();
  });

  test("a second host with an empty disk takes over", { timeout: 180_000 }, async () => {
    const one = disk("one");
    const two = disk("two", one.agent);
    const flags = ["--lease-ms", "2000"];
    const first = await stage.host({ ...one, flags });
    const client = await connect(first);
    const session = await client.session();
    assert.equal(await ask(session, "say the word is apricot"), "end_turn");
    const done = ask(session, "stuck rm");
    await until("the call", () => client.updates.some((u) => u.status === "in_progress"));
    await first.kill();
    const second = await stage.host({ ...two, flags, port: first.options.port }); // on the same address
    await until("the end of the run", async () => {
      const thread = await stage.get(`/v1/threads/${session.agentSessionId}?messages=false`);
      return thread.activeRun === null && thread.runs[0].status === "completed";
    });
    assert.equal(await ask(session, "say b"), "end_turn");
    assert.equal(await done, "end_turn");
    assert.match(journal(two.dir, "prompt")[0], /apricot/);
    await second.stop();
  });

  test("if no host returns, every reader sees one error", { timeout: 120_000 }, async (t) => {
    const host = await stage.host({ ...disk("lost"), flags: ["--lease-ms", "1000", "--takeover-ms", "5000"] });
    const client = await connect(host);
    const session = await client.session();
    void ask(session, "stuck rm").catch(() => {}); // the address no longer responds
    await until("the call", () => client.updates.some((u) => u.status === "in_progress"));
    const { activeRun } = await stage.get(`/v1/threads/${session.agentSessionId}?messages=false`);
    const killed = Date.now();
    await host.kill();
    const ends = await Promise.all(
      stage.urls.map(async (url) => {
        const lines = (
          await (
            await fetch(`${url}/v1/runs/${activeRun.runId}/events`, { headers: { Accept: "application/x-ndjson" } })
          ).text()
        )
          .trim()
          .split("\n");
        return lines
          .map((line) => JSON.parse(line))
          .filter((e) => e.type === "RUN_ERROR" || e.type === "RUN_FINISHED")
          .map((e) => e.code);
      }),
    );
    t.diagnostic(`the error came ${Date.now() - killed} ms after the kill`);
    assert.deepEqual(ends, [["host_lost"], ["host_lost"], ["host_lost"]]);
    await host.start();
    const again = await connect(host);
    assert.equal(await ask(await again.session(), "say a"), "end_turn");
    await host.stop();
  });

  test("a second host of the same name waits for the first", { timeout: 120_000 }, async () => {
    const at = disk("twins");
    const first = await stage.host(at);
    const second = stage.host({ ...at });
    const early = await Promise.race([second.then(() => "ready"), sleep(1500).then(() => "waits")]);
    assert.equal(early, "waits");
    await first.stop();
    const host = await second;
    const client = await connect(host);
    assert.equal(await ask(await client.session(), "say a"), "end_turn");
    await host.stop();
  });

  test("a host that is told to stop finishes the prompt", { timeout: 120_000 }, async () => {
    const host = await stage.host(disk("term"));
    const client = await connect(host);
    const session = await client.session();
    const done = ask(session, "say a; sleep 500; say b");
    await until("the text", () => client.updates.some((u) => u.content?.text === "a"));
    const stopped = host.stop();
    assert.equal(await done, "end_turn");
    await stopped;
  });

  test("no process of an agent outlives its host", { timeout: 120_000 }, async () => {
    const at = disk("orphans");
    const host = await stage.host(at);
    const client = await connect(host);
    const session = await client.session();
    const orphan = async (/** @type {number} */ n) => {
      assert.equal(await ask(session, "orphan 600000"), "end_turn");
      const pid = Number(journal(at.dir, "orphan")[n]);
      assert.ok(alive(pid));
      return pid;
    };
    let pid = await orphan(0);
    await host.killWorker();
    assert.equal(await ask(session, "say a"), "end_turn");
    assert.ok(!alive(pid), "after the worker's death");
    pid = await orphan(1);
    await host.kill(); // parent and worker at the same time
    await host.start();
    assert.equal(await ask(session, "say a"), "end_turn");
    assert.ok(!alive(pid), "after the whole host's death");
    pid = await orphan(2);
    process.kill(host.pid, "SIGKILL"); // only the parent
    await until("the end of the agent's processes", () => !alive(pid));
    await host.kill();
    await host.start();
    pid = await orphan(3);
    await host.stop();
    assert.ok(!alive(pid), "after the host was stopped");
  });
});
