// The crash test reports nothing for agents that follow the rules. RANDOM_AGENTS=200 tries more of them.
import assert from "node:assert/strict";
import { it } from "node:test";
import { StepFailed } from "../index.js";
import { crashTest } from "../testing.js";
import { provideBinary, random } from "./stage.js";

/**
 * @typedef {(run: import("../index.js").ServeContext, effect: import("../testing.js").Effect) => Promise<unknown>} Part
 */

provideBinary();

const hour = 3_600_000;

/**
 * Returns an agent, and its children by their names.
 * @param {number} seed
 */
function generate(seed) {
  const next = random(seed);
  /** @type {Record<string, Part>} */
  const children = {};
  let count = 0;
  /**
   * @param {number} depth
   * @returns {Part}
   */
  const partOf = (depth) => {
    const name = `part${++count}`;
    const ms = Math.ceil(next() * 9) * hour;
    /** @type {Part[]} */
    const simple = [
      (run, effect) => run.step(name, ({ key }) => (effect(name, key), name)),
      (run, effect) => run.step(name, () => effect(name), { repeat: false }),
      (run) => run.step(name, (step) => (step.text(name), step.text("."), name)),
      (run) =>
        run
          .step(name, () => Promise.reject(new Error(name)), { retry: { attempts: 2, delayMs: 60_000 } })
          .catch((error) => (error instanceof StepFailed ? error.message : Promise.reject(error))),
      (run) => run.sleep(name, ms),
      (run) => run.inbox(name, { waitMs: ms, signal: run.signal }),
    ];
    if (depth === 0 || next() < 0.3) return simple[Math.floor(next() * simple.length)];
    const [a, b] = [partOf(depth - 1), partOf(depth - 1)];
    children[name] = a;
    /** @type {Part[]} */
    const composed = [
      async (run, effect) => [await a(run, effect), await b(run, effect)],
      (run, effect) => Promise.all([a(run, effect), b(run, effect)]),
      (run, effect) => run.step(name, () => a(run, effect)),
      async (run, effect) => [await run.call(name, {}, { agent: name }), await b(run, effect)],
      async (run, effect) => ((await run.changed(name)) ? a : b)(run, effect),
    ];
    return composed[Math.floor(next() * composed.length)];
  };
  return { main: partOf(2), children };
}

for (let seed = 0; seed < Number(process.env.RANDOM_AGENTS ?? 2); seed++) {
  it(`seed ${seed}`, async () => {
    const { main, children } = generate(seed);
    const { points } = await crashTest((effect) => (run) => main(run, effect), {
      agents: (effect) =>
        Object.fromEntries(Object.entries(children).map(([name, child]) => [name, (run) => child(run, effect)])),
    });
    assert.ok(points >= 3);
  });
}
