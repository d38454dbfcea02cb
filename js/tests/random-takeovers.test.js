// Random programs are taken over at each step. A finished effect happens once, and each step gets its own result, or
// the run fails and says why. RANDOM_PROGRAMS=200 tries more of them.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { runlog } from "../index.js";
import { random, startCluster } from "./stage.js";

/** @typedef {(host: Host) => Promise<unknown>} Part */

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls, { leaseMs: 600_000, takeoverMs: 600_000 });
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/** What all hosts of one run have done. Each step works on an item of its own. */
class World {
  /** @type {Map<string, string>} the item of each idempotency key */
  effects = new Map();
  /** @type {Set<string>} the items whose results an agent has got */
  finished = new Set();
  /** @type {string[]} */
  faults = [];

  /**
   * @param {string} item
   * @param {string} key
   */
  act(item, key) {
    if (this.finished.has(item)) this.faults.push(`the finished step of ${item} runs again`);
    if ((this.effects.get(key) ?? item) !== item) this.faults.push(`${item} gets the key of ${this.effects.get(key)}`);
    this.effects.set(key, item);
  }

  /**
   * @param {string} item
   * @param {unknown} result
   */
  receive(item, result) {
    if (result !== item) this.faults.push(`${item} gets the result of ${result}`);
    this.finished.add(item);
  }
}

/** One call of the agent. Its lookups take other times than those of any other host. */
class Host {
  /** Whether it has begun steps that share a name and have no fixed order. */
  hasRaced = false;

  /**
   * @param {import("../index.js").RecordContext} run
   * @param {World} world
   * @param {() => number} next
   * @param {() => void} reach is called before the effect of each step, after it, and after the step's result
   */
  constructor(run, world, next, reach) {
    this.run = run;
    this.world = world;
    this.next = next;
    this.reach = reach;
  }

  /** An `await` outside steps. The longer ones outlast an append. */
  async lookup() {
    for (let turns = Math.ceil(this.next() ** 3 * 300); turns > 0; turns--) await setImmediate();
  }

  /**
   * @param {string} name
   * @param {string} item
   * @param {() => Promise<unknown>} [prepare] what the step waits for before its effect
   */
  async step(name, item, prepare = () => this.lookup()) {
    const result = await this.run.step(name, async ({ key, signal }) => {
      await prepare();
      this.reach();
      signal.throwIfAborted();
      this.world.act(item, key);
      this.reach();
      return item;
    });
    this.world.receive(item, result);
    this.reach();
  }
}

/**
 * Branches call one name after their lookups. Their steps wait for each other, because a host sees only those that overlap.
 * @param {Host} host
 * @param {string} name
 * @param {string[]} items
 */
function race(host, name, items) {
  host.hasRaced = true;
  let missing = items.length;
  /** @type {{ resolve: (value?: unknown) => void, reject: (error: unknown) => void }} */
  let all;
  const allBegun = new Promise((resolve, reject) => (all = { resolve, reject }));
  allBegun.catch(() => {});
  const begin = () => {
    if (--missing === 0) all.resolve();
    return allBegun;
  };
  const branches = Promise.all(items.map((item) => host.lookup().then(() => host.step(name, item, begin))));
  branches.catch((error) => all.reject(error));
  return branches;
}

/**
 * Returns a program, and the number of its items.
 * @param {() => number} next
 */
function generate(next) {
  const below = (/** @type {number} */ n) => Math.floor(next() * n);
  let count = 0;
  const newItems = () => Array.from({ length: 2 + below(2) }, () => `item${++count}`);
  /** @type {(depth: number) => Part} */
  const partOf = (depth) => {
    if (depth > 0 && below(3) === 0) {
      // Each branch has a step around it, so the branches can use the same names.
      const branches = [partOf(depth - 1), partOf(depth - 1)].map((part) => ({ part, name: `branch${next()}` }));
      return (host) =>
        Promise.all(branches.map(({ part, name }) => host.lookup().then(() => host.run.step(name, () => part(host)))));
    }
    const name = "xy"[below(2)];
    const items = newItems();
    /** @type {Part[]} */
    const parts = [
      async (host) => {
        for (const item of items) await host.lookup().then(() => host.step(name, item));
      },
      async (host) => {
        const begun = [];
        for (const item of items) {
          begun.push(host.step(name, item));
          begun.at(-1)?.catch(() => {});
          await host.lookup();
        }
        await Promise.all(begun);
      },
      (host) => Promise.all(items.map((item) => host.run.step(name, () => {}).then(() => host.step(name, item)))),
      (host) => Promise.all(items.map((item) => host.lookup().then(() => host.step(item, item)))),
      (host) => race(host, name, items),
    ];
    return parts[below(parts.length)];
  };
  const parts = [partOf(1), partOf(1)];
  /** @type {Part} */
  const program = async (host) => {
    for (const part of parts) await part(host);
  };
  return { program, items: count };
}

/**
 * Executes a program, whose first host leaves at one point.
 * @param {ReturnType<typeof generate>} generated
 * @param {() => number} next
 * @param {number} point
 */
async function takeOverAt({ program, items }, next, point) {
  const world = new World();
  const stop = new AbortController();
  let reached = 0;
  /** @type {Host | undefined} */
  let first;
  const leaveAtPoint = () => void (++reached === point && stop.abort());
  const { runId, done } = await log.record((run) => program((first = new Host(run, world, next, leaveAtPoint))), {
    signal: stop.signal,
  });
  assert.equal((await done).status, "released", `point ${point}`);
  const second = await log.record((run) => program(new Host(run, world, next, () => {})), { runId, waitMs: 30_000 });
  const { status, error } = await second.done;

  assert.deepEqual(world.faults, [], `point ${point}`);
  if (first?.hasRaced && /** @type {any} */ (error)?.code === "steps_unordered") return;
  assert.deepEqual([status, error], ["completed", undefined], `point ${point}`);
  assert.deepEqual([world.effects.size, world.finished.size], [items, items], `point ${point}`);
}

for (let seed = 0; seed < Number(process.env.RANDOM_PROGRAMS ?? 5); seed++) {
  it(`seed ${seed}`, async () => {
    const generated = generate(random(seed));
    const points = Array.from({ length: 3 * generated.items }, (_, i) => i + 1);
    await Promise.all(points.map((point) => takeOverAt(generated, random(1000 * seed + point), point)));
  });
}
