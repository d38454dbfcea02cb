// An application of the last release chats without a pause, while first its nodes and then its hosts are upgraded.
// STEPS_CHATS=20 gives each host more chats.
import assert from "node:assert/strict";
import { it } from "node:test";
import { packageLevel } from "../../js/src/cluster/level-check.js";
import { releasedBinary, releasedLevel, releasedPackage } from "../../js/tests/releases.js";
import { provideBinary, startCluster, until } from "../../js/tests/stage.js";
import { allLanguages, buildHosts } from "./hosts.js";
import { attemptsOf, stop } from "./office.js";
import { Thread } from "./play.js";
import { Processes } from "./processes.js";
import { history, model, nap, tool } from "./program.js";

/** @typedef {ReturnType<typeof import("../../js/index.js").runlog>} Log */

const languages = allLanguages.filter((language) => process.env.STEPS_LANGUAGES?.includes(language) ?? true);
const chatsOfAHost = Number(process.env.STEPS_CHATS ?? 2);

/** A user who asks one agent, and reads each reply live. */
class Chat {
  turns = 0;

  /**
   * @param {Log} log
   * @param {Thread} thread
   * @param {string} agent
   */
  constructor(log, thread, agent) {
    this.log = log;
    this.thread = thread;
    this.agent = agent;
  }

  /**
   * Checks one reply.
   * @param {Promise<unknown>} [paid] the payment takes until then
   */
  async turn(paid) {
    const { log, thread, agent } = this;
    const n = this.turns + 1;
    const pay = `pay-${n}`;
    const program = [history, model("plan", pay), tool(pay, { once: true }), nap("rest", 10), model("answer")];
    const job = thread.stage.processes.expect(thread.nextWord).openAll(pay);
    void Promise.resolve(paid).then(() => job.openAll());
    const input = {
      messages: [{ id: `question-${n}`, role: "user", content: "Hello" }],
      forwardedProps: { job: job.number, program },
    };
    const { runId } = await log.ask(input, { threadId: thread.id, agent });
    let read = "";
    for await (const { event } of log.tail(runId)) {
      assert.notEqual(event.type, "RUN_ERROR", JSON.stringify(event));
      if (event.type === "TEXT_MESSAGE_CONTENT") read += event.delta;
    }
    assert.equal(read, `plan ${n}.answer ${n}.`);
    assert.deepEqual(attemptsOf(job), ["plan 1", `${pay} 1`, "answer 1"]);
    assert.equal(job.all("history")[0].messages.length, 4 * this.turns + 1);
    this.turns++;
  }
}

/**
 * @param {import("node:test").TestContext} t
 * @param {boolean} holdLevel
 */
async function upgrade(t, holdLevel) {
  const level = releasedLevel();
  const present = provideBinary();
  const old = releasedBinary();
  const cluster = await startCluster({ binary: old });
  const stage = { urls: cluster.urls, processes: new Processes(buildHosts(cluster.dir, languages), cluster.urls) };
  /** @type {Log} */
  const log = (await releasedPackage(cluster.dir)("index")).runlog(cluster.urls);
  t.after(() => Promise.all([log.close(), stage.processes.stop()]).then(cluster.stop));

  const operator = new Thread(stage);
  const status = () => operator.send("GET", "/v1/cluster");
  const serve = (/** @type {"old " | ""} */ age) =>
    languages.map((agent) =>
      operator.assign(`${age}${agent}`, "lives", {
        serve: { agent, prefix: "", concurrency: 1000, leaseMs: 600_000, maxTakeovers: 5 },
      }),
    );
  const newChats = () => languages.map((agent) => new Chat(log, new Thread(stage), agent));
  await until("the level of the release", async () => (await status()).level === level);
  const oldHosts = serve("old ");
  const chats = Array.from({ length: chatsOfAHost }, newChats).flat();

  async function nextTurns() {
    const before = chats.map(({ turns }) => turns);
    await until("a whole turn of each chat", () => chats.every(({ turns }, i) => turns > before[i] + 1));
  }

  async function leaderLast() {
    const leader = await cluster.leader();
    return [...[1, 2, 3].filter((node) => node !== leader), leader];
  }

  /** @param {string[]} flags */
  async function rollForward(...flags) {
    for (const node of await leaderLast()) {
      await nextTurns();
      await cluster.replace(node, present, flags);
    }
  }

  async function rollBack() {
    await nextTurns();
    const [first, second, last] = await leaderLast();
    async function letFirstLead() {
      if ((await cluster.leader()) === first) return true;
      await fetch(`${cluster.urls[last - 1]}/v1/cluster/transfer-leadership`, { method: "POST" });
    }
    await cluster.replace(first, old, []); // it would not start if the level had risen
    await nextTurns();
    await cluster.replace(second, old, [], () => until("an old leader", letFirstLead));
    await nextTurns();
    await cluster.replace(last, old, []);
  }

  async function upgradeNodes() {
    if (holdLevel) {
      await rollForward("--hold-level");
      await rollBack();
    }
    await rollForward();
    await until("the level of the new packages", async () => (await status()).level === packageLevel);
    await nextTurns();
  }

  let over = false;
  async function upgradeAll() {
    const nodes = upgradeNodes();
    await Promise.all(newChats().map((chat) => chat.turn(nodes)));
    serve("");
    await Promise.all(oldHosts.map(stop));
    await nextTurns();
    over = true;
  }

  await Promise.all([
    upgradeAll(),
    ...chats.map(async (chat) => {
      while (!over) await chat.turn();
    }),
  ]);
  t.diagnostic(`${chats.reduce((sum, { turns }) => sum + turns, 0)} turns`);
}

it("no reply is lost and no step runs twice in an upgrade", (t) => upgrade(t, false));
it("the same after a trial with --hold-level, and the way back", (t) => upgrade(t, true));
