// A start record that nobody waits for goes with the next append, or after 20 ms.
import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate as later } from "node:timers/promises";
import { AppendQueue } from "../src/steps/append-queue.js";

it("gives each start record its own 20 ms, although quick steps share a timer", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  /** @type {string[]} */
  const appends = [];
  const appendWhole = async (/** @type {string[]} */ events) => void appends.push(events.join());
  const appendQueue = new AppendQueue(/** @type {any} */ ({ appendWhole, signal: new AbortController().signal }));
  const sentWithin = async (/** @type {number} */ ms) => {
    now += ms;
    t.mock.timers.tick(ms);
    await later();
    return appends.splice(0);
  };

  appendQueue.defer("begin a");
  await appendQueue.store(() => ["result a"]);
  assert.deepEqual(await sentWithin(15), ["begin a,result a"]);
  appendQueue.defer("begin b");
  assert.deepEqual(await sentWithin(10), []);
  appendQueue.defer("begin c");
  assert.deepEqual(await sentWithin(9), []);
  assert.deepEqual(await sentWithin(1), ["begin b,begin c"]);

  appendQueue.defer("begin d");
  await appendQueue.store(() => ["result d"]);
  assert.deepEqual(await sentWithin(100), ["begin d,result d"]);
  appendQueue.defer("begin e");
  assert.deepEqual(await sentWithin(20), ["begin e"]);
});
