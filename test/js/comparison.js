// An agent must behave the same with and without runlog, also if its hosts die. This file runs a conversation in each
// of these ways, and compares the prompts, the calls of tools, the results and the frontend.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import process from "node:process";
import { after, before, describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { testCluster } from "@runlog/client/testing";
import { CrashingHost } from "../../js/src/testing/crashing-host.js";
import { provideBinary } from "../../js/tests/stage.js";

/**
 * @typedef {Object} Feature
 * @property {string} name several tests can share one
 * @property {string} [variant] tells the tests of one name apart
 * @property {RegExp} [refused] the TypeError that comes before the first call of the model
 * @property {string} [instead] the guide's advice for a rejected feature
 * @property {boolean} [parallel] a host that dies after one step can be in another one
 * @property {boolean} [rewrites] a prompt need not begin with the one before
 * @property {RegExp} [shows] what the framework alone must have done, so that the test cannot pass without its feature
 * @property {RegExp} [hides] the exceptions that the frontend of the framework alone shows, in the JSON of its page
 * @typedef {"alone" | "one host" | "a death before each record" | "a death after each record"} Way
 */

/** @type {Partial<Record<Way, string>>} */
const deadlyPoints = { "a death before each record": "after", "a death after each record": "stored" };

/** Returns a word that no other call gets. The comparison numbers these words in the order of their appearance. */
export const fresh = () => `zq${crypto.randomUUID().slice(0, 8)}`;

/** What one conversation does outside of its hosts. */
export class World {
  #url;
  #way;
  /**
   * The steps at which a host has died.
   * @type {Set<string>}
   */
  #deadly = new Set();
  /** @type {Set<string>} */
  #stored = new Set();
  /** @type {Map<string, number>} */
  #tries = new Map();
  /** @type {Map<string, string>} */
  #effects = new Map();
  #repeats;
  /** @type {unknown[]} */
  results = [];
  /** Whether hosts die, if that is the way of this world. */
  dangerous = true;
  deaths = 0;
  /**
   * The steps that have begun although the log has their records.
   * @type {string[]}
   */
  repeated = [];

  /**
   * @param {string} url
   * @param {Way} way
   * @param {Feature} feature
   */
  constructor(url, way, { parallel }) {
    this.#url = url;
    this.#way = way;
    this.#repeats = way === "a death before each record" || (way === "a death after each record" && parallel);
    /** The client of the frontend. The framework alone has none. */
    this.log = way === "alone" ? undefined : runlog(url, { takeoverMs: 600_000 });
  }

  /**
   * Returns the functions with which the model and the tools of one host report their calls.
   * @param {AbortSignal} [death]
   */
  witness(death) {
    return {
      /**
       * Returns the number of a prompt in the conversation, and how often it was sent before.
       * @param {unknown} prompt
       */
      prompt: (prompt) => {
        death?.throwIfAborted();
        const text = JSON.stringify(prompt);
        const tries = this.#tries.get(text) ?? 0;
        this.#tries.set(text, tries + 1);
        return { turn: [...this.#tries.keys()].indexOf(text), tries };
      },
      /**
       * @param {string} name
       * @param {unknown} input
       * @param {{ key: string }} [step] a step that was cut off runs again with its key
       */
      effect: (name, input, step) => {
        death?.throwIfAborted();
        this.#effects.set((this.#repeats && step?.key) || fresh(), `${name} ${JSON.stringify(input, withBigInt)}`);
      },
    };
  }

  /**
   * Runs an agent in one host after the other, until one survives.
   * @param {string} runId
   * @param {(run: import("@runlog/client").RecordContext, witness: Witness) => Promise<unknown>} agent
   */
  async host(runId, agent) {
    for (const since = performance.now(), before = this.deaths; ; this.deaths++) {
      // A new host tries a failed model call again, as a new step. If that always fails, there is always a new point to
      // die at.
      assert.ok(this.deaths - before < 60, `no host survives. The last one died at ${[...this.#deadly].at(-1)}`);
      const host = new CrashingHost({ diesAt: (point) => this.#diesAt(`${runId} ${point.step}`, point.kind) }, since);
      const log = runlog(this.#url, { leaseMs: 600_000, takeoverMs: 600_000, maxTakeovers: Infinity });
      const { done } = await log.record(
        (run) => (host.attach(run, log.holder), agent(run, this.witness(host.signal))),
        {
          runId,
        },
      );
      const { result, error } = await done;
      if (!host.signal.aborted)
        return void this.results.push(error ? { error: /** @type {Error} */ (error).message } : result);
    }
  }

  /**
   * @param {string} step
   * @param {import("../../js/src/testing/crashing-host.js").Point["kind"]} kind
   */
  #diesAt(step, kind) {
    if (kind === "before" && this.#stored.has(step)) this.repeated.push(step);
    if (kind === "stored") this.#stored.add(step);
    const isDeadly = kind === deadlyPoints[this.#way] && this.dangerous && !this.#deadly.has(step);
    if (isDeadly) this.#deadly.add(step);
    return isDeadly;
  }

  /**
   * Returns everything that must be the same in all worlds.
   * @param {unknown} page
   */
  report(page) {
    const prompts = [...this.#tries].map(([text, tries]) => ({
      ...JSON.parse(text),
      tries: this.#repeats ? undefined : tries,
    }));
    const text = JSON.stringify(
      { prompts, results: this.results, page, effects: [...this.#effects.values()].sort() },
      withBigInt,
    );
    const words = [...new Set(text.match(/zq[0-9a-f]{8}/g))];
    return JSON.parse(text.replace(/zq[0-9a-f]{8}/g, (word) => `<${words.indexOf(word)}>`));
  }
}

/** @typedef {ReturnType<World["witness"]>} Witness */

/**
 * @param {string} _
 * @param {unknown} value
 */
const withBigInt = (_, value) => (typeof value === "bigint" ? `${value}n` : value);

/**
 * Makes a test of each feature, and one of the table that lists them.
 * @template {Feature} F
 * @param {string} page a file in docs/howto
 * @param {F[]} features
 * @param {(world: World, feature: F) => Promise<unknown>} converse has the conversation, and returns what the frontend
 *   shows
 */
export function compare(page, features, converse) {
  /** @type {import("@runlog/client/testing").TestCluster} */
  let cluster;
  const alive = setInterval(() => {}, 1000);
  provideBinary();
  before(async () => void (cluster = await testCluster()));
  after(() => (clearInterval(alive), cluster.stop()));

  const reportOf = async (/** @type {F} */ feature, /** @type {Way} */ way) => {
    const world = new World(cluster.url, way, feature);
    const report = world.report(await converse(world, feature));
    assert.deepEqual([world.repeated, world.deaths > 0], [[], way.includes("death")], way);
    return report;
  };

  describe(page, { concurrency: 4 }, () => {
    for (const feature of features) {
      it(feature.variant ? `${feature.name}: ${feature.variant}` : feature.name, async () => {
        if (feature.refused) {
          const { prompts, results } = await reportOf(feature, "one host");
          assert.match(results[0].error, feature.refused);
          return assert.deepEqual(prompts, []);
        }
        const alone = await reportOf(feature, "alone");
        assert.match(JSON.stringify(alone), feature.shows ?? /answer/);
        if (feature.hides)
          alone.page = JSON.parse(JSON.stringify(alone.page).replace(feature.hides, "The tool failed."));
        for (const way of /** @type {Way[]} */ ([
          "one host",
          "a death after each record",
          "a death before each record",
        ])) {
          const report = await reportOf(feature, way);
          if (!feature.rewrites) assertEachBeginsWithTheLast(report.prompts);
          const prompts = alone.prompts.map((/** @type {any} */ { tries, ...prompt }) =>
            "tries" in (report.prompts[0] ?? {}) ? { tries, ...prompt } : prompt,
          );
          const found = differences(report, { ...alone, prompts }, way);
          assert.ok(found.length === 0, found.slice(0, 8).join("\n"));
        }
      });
    }
    it("names the rejected features", () => checkTable(page, features));
  });
}

/**
 * Checks the law of prompts. Providers sign reasoning together with all that came before it.
 * @param {any[]} prompts
 */
export function assertEachBeginsWithTheLast(prompts) {
  const conversations = prompts.map(({ prompt, messages = prompt }) =>
    messages.filter((/** @type {any} */ { role }) => role !== "system"),
  );
  for (const [i, before] of conversations.slice(0, -1).entries())
    assert.deepEqual(conversations[i + 1].slice(0, before.length), before);
}

/**
 * Names each position where two reports differ.
 * @param {any} got
 * @param {any} wanted
 * @param {string} path
 * @returns {string[]}
 */
function differences(got, wanted, path) {
  if (got === wanted) return [];
  if (![got, wanted].every((value) => typeof value === "object" && value !== null))
    return [`${path}: ${JSON.stringify(got)}, but alone ${JSON.stringify(wanted)}`];
  return Object.keys({ ...wanted, ...got }).flatMap((key) => differences(got[key], wanted[key], `${path} ${key}`));
}

/**
 * Fails unless the table after `<!-- rejected features -->` has exactly the rejected ones. UPDATE_DOCS=1 rewrites it.
 * @param {string} page
 * @param {Feature[]} features
 */
function checkTable(page, features) {
  const rows = features.filter(({ instead }) => instead).map(({ name, instead }) => `| ${name} | ${instead} |\n`);
  const named = new Set(features.filter(({ refused }) => refused).map(({ name }) => name));
  assert.equal(rows.length, named.size, "each rejected feature needs one advice");
  const file = new URL(`../../docs/howto/${page}`, import.meta.url);
  const text = readFileSync(file, "utf8");
  const table = /(<!-- rejected features -->\n)(\|.*\n)*/;
  assert.ok(table.test(text), `${page} has no table of features`);
  const wanted = text.replace(table, (_, marker) => `${marker}| feature | instead |\n|---|---|\n${rows.join("")}`);
  if (process.env.UPDATE_DOCS) writeFileSync(file, wanted);
  else assert.ok(text === wanted, `${page} is out of date. Run this test with UPDATE_DOCS=1`);
}
