// Hosts and readers behind the real nginx, HAProxy, Caddy and Traefik. SILENT=leader lets the leader go silent, and not
// a follower.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { runlog } from "../../js/index.js";
import { startCluster, until } from "../../js/tests/stage.js";
import { hosts } from "./hosts.js";
import { proxies, startProxy } from "./proxies.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster()));
after(() => cluster.stop());

const question = () => ({
  messages: [{ id: crypto.randomUUID(), role: /** @type {const} */ ("user"), content: "Go" }],
});
const median = (/** @type {number[]} */ times) => times.toSorted((a, b) => a - b)[times.length >> 1];

/**
 * Returns the address of a proxy that stops with the test.
 * @param {import("node:test").TestContext} t
 * @param {string} name
 * @param {Parameters<typeof startProxy>[2]} [options]
 */
async function behind(t, name, options) {
  const { url, stop } = await startProxy(name, cluster, options);
  t.after(stop);
  return url;
}

/**
 * Fails unless an agent can call another one. The id of a child has a slash.
 * @param {string} url
 */
async function callsAChild(url) {
  const log = runlog(url);
  const agent = `parent-${crypto.randomUUID()}`;
  const child = `child-${crypto.randomUUID()}`;
  const serving = [
    log.serve((run) => run.call("child", {}, { agent: child }), { agent, result: true }),
    log.serve((run) => run.step("work", (step) => (step.text("x".repeat(2 << 20)), run.runId)), { agent: child }),
  ];
  const { runId } = await log.ask(question(), { threadId: `a/50% ü?//../${agent}`, agent });
  const childId = String(await log.result(runId));
  await log.close();
  await Promise.all(serving);
  assert.match(childId, /\//);
  await promisify(execFile)(cluster.binary, ["steps", childId, "--server", url]);
}

it("ids with a slash work below a path of nginx, which decodes them", async (t) => {
  const config =
    "server { listen 80; client_max_body_size 18m; location /runlog/ { proxy_pass http://10.0.0.1:4437/; } }";
  await callsAChild(await behind(t, "nginx", { config, path: "/runlog" }));
});

it("the defaults of HAProxy do not slow a busy host down", async (t) => {
  const url = await behind(t, "HAProxy", { config: proxies.HAProxy.documented.replace("option http-no-delay", "") });
  const began = performance.now();
  // With its own `fetch`, a client does not try the long request for appends.
  const [usual, single] = await Promise.all(
    [runlog(url), runlog(url, { fetch })].map(async (log) => {
      /** @type {number[]} */
      const times = [];
      await Promise.all(
        Array.from(
          { length: 4 },
          async () =>
            (
              await log.record(async (run) => {
                for (; times.length < 20; await sleep(100)) {
                  const at = performance.now();
                  await run.step("work", () => 1);
                  if (at > began + 2000) times.push(performance.now() - at);
                }
              })
            ).done,
        ),
      );
      return median(times);
    }),
  );
  assert.ok(usual < 2 * single + 100, `a step takes ${usual} ms, and ${single} ms with single requests`);
});

/** A host, a user and three live readers at one address. A proxy gives the readers to different nodes. */
class Office {
  /**
   * How long each run has taken from its user message to its end.
   * @type {Array<Promise<number>>}
   */
  runs = [];
  /**
   * The runs in which the step has had its effect.
   * @type {string[]}
   */
  effects = [];
  /**
   * The texts that each reader has got.
   * @type {string[][]}
   */
  readers = [[], [], []];
  #user;
  #stopHost;
  #stop = new AbortController();
  /** @type {Map<string, (status: string) => void>} */
  #ends = new Map();
  /** @type {Promise<unknown>[]} */
  #loops = [];

  /**
   * @param {string} language of the host
   * @param {string} proxy
   * @param {string} url
   */
  constructor(language, proxy, url) {
    this.name = `${language}-${proxy}`;
    this.#user = runlog(url);
    this.#stopHost = hosts[language](url, this.name, ({ runId, status }) =>
      status ? this.#ends.get(runId)?.(status) : this.effects.push(runId),
    );
  }

  async open() {
    const threadId = this.name;
    const { signal } = this.#stop;
    await this.ask();
    this.#loops.push(
      ...this.readers
        .map(async (texts) => {
          for await (const { event } of this.#user.follow(threadId, { signal }))
            if (event.type === "TEXT_MESSAGE_CONTENT") texts.push(event.delta);
        })
        .map((reading) => reading.catch((error) => assert.ok(signal.aborted, error))),
    );
    await this.read();
  }

  /** Starts a run of one step, and resolves with its time. */
  ask() {
    const began = performance.now();
    const runId = `${this.name}-${this.runs.length}`;
    const ended = new Promise((done) => this.#ends.set(runId, done));
    const run = Promise.all([
      ended,
      this.#user.ask(question(), { runId, threadId: this.name, agent: this.name, onBusy: "allow" }),
    ]).then(([status]) => {
      assert.equal(status, "completed");
      return performance.now() - began;
    });
    this.runs.push(run);
    return run;
  }

  /** Resolves when each reader has as many texts as there are runs. */
  read() {
    return until(`the readers of ${this.name}`, () => this.readers.every((texts) => texts.length >= this.runs.length));
  }

  async close() {
    this.#stop.abort();
    await Promise.all([this.#stopHost(), ...this.#loops]);
  }
}

/**
 * Starts a run in each office twice a second. It resolves with the times of each office when it has started the last
 * ones.
 * @param {Office[]} offices
 * @param {number} count
 */
async function rounds(offices, count) {
  const runs = offices.map(() => /** @type {Promise<number>[]} */ ([]));
  for (let round = 0; round < count; round++, await sleep(500))
    offices.forEach((office, i) => runs[i].push(office.ask()));
  return runs;
}

it("hosts and readers go on while a node is silent", async (t) => {
  const urls = Object.fromEntries(
    await Promise.all(Object.keys(proxies).map(async (name) => [name, await behind(t, name)])),
  );
  await Promise.all(Object.values(urls).map(callsAChild));
  const leader = await cluster.leader();
  const silent = process.env.SILENT === "leader" ? leader : (leader % 3) + 1;
  // The office at a healthy node shows how fast the machine is in each moment.
  const offices = [new Office("JavaScript", "direct", cluster.urls[silent % 3])];
  for (const [name, url] of Object.entries(urls)) {
    // nginx learns of a silent node from the requests of its clients, so two offices would help each other.
    for (const language of Object.keys(hosts))
      offices.push(new Office(language, name, name === "nginx" ? await behind(t, name) : url));
  }
  const pid = cluster.pidOf(silent) ?? assert.fail("the node is down");
  t.after(() => Promise.all(offices.map((office) => office.close())));
  await Promise.all(offices.map((office) => office.open()));

  const timesOf = (/** @type {Promise<number>[][]} */ runs) => Promise.all(runs.map((ofOne) => Promise.all(ofOne)));
  const usual = await timesOf(await rounds(offices, 9));
  process.kill(pid, "SIGSTOP");
  await rounds(offices, 20);
  const later = await timesOf(await rounds(offices, 19));

  for (const [i, office] of [...offices.entries()].slice(1)) {
    await t.test(office.name, async (t) => {
      const [was, is] = [median(usual[i]), median(later[i])];
      const load = median(later[0]) / median(usual[0]);
      const longest = Math.max(...later[i]);
      t.diagnostic(
        `${was.toFixed(0)} ms before, ${is.toFixed(0)} ms after: ratio ${(is / was).toFixed(2)}, or ${(is / was / load).toFixed(2)} at equal load. Longest: ${longest.toFixed(0)} ms`,
      );
      assert.ok(is <= 2 * Math.max(was * load, median(later[0])) + 50, "a run takes at most twice its usual time");
      // A request that goes to the silent node waits for at least 3 s.
      assert.ok(longest < 2 * Math.max(...later[0]) + 2500, "no run waits for the silent node");

      await Promise.all(office.runs);
      await office.read();
      const all = office.runs.map((_, n) => `${office.name}-${n}`).sort();
      for (const once of [office.effects, ...office.readers]) assert.deepEqual(once.toSorted(), all);
    });
  }
});
