import assert from "node:assert/strict";
import { it } from "node:test";
import { ChangeTracker } from "../src/context/change-tracker.js";
import { random } from "./stage.js";

/** @param {object} object */
const contextOf = (object) => Object.assign(new ChangeTracker(), { objects: { object } });

/**
 * Runs tools that change one object at the same time. It returns their records in the order of their ends.
 * @param {ChangeTracker} context
 * @param {() => number} next
 * @param {string} prefix of their names
 */
function overlapping(context, next, prefix) {
  const object = /** @type {{ count?: number, items?: string[] }} */ (context.objects.object);
  /** @type {import("../src/records/step-record.js").Finished[]} */
  const records = [];
  const tools = [1, 2, 3].map(function* (n) {
    const step = prefix + n;
    yield context.begin(step, next() < 0.5);
    yield (object.items ??= []);
    object.items.push(step);
    yield (object.count = (object.count ?? 0) + 1);
    records.push(JSON.parse(JSON.stringify({ step, context: context.end(step) })));
  });
  while (records.length < tools.length) tools[Math.floor(next() * tools.length)].next();
  return records;
}

it("a new host restores the changes of parallel tools that build on each other", () => {
  for (let seed = 1; seed <= 200; seed++) {
    const [first, second] = [contextOf({}), contextOf({})];
    for (const { step, context } of overlapping(first, random(seed), "a"))
      assert.equal(context && second.restore(step, context, () => true), undefined, `seed ${seed}`);
    assert.deepEqual(second.objects, first.objects, `seed ${seed}`);
  }
});

it("a later run restores the changes in the order in which the tools have ended, also over several runs", () => {
  for (let seed = 1; seed <= 200; seed++) {
    const next = random(seed);
    const [first, second, third] = [contextOf({}), contextOf({}), contextOf({})];
    const byName = (/** @type {import("../src/records/step-record.js").Finished[]} */ all) =>
      [...all].sort((a, b) => b.step.localeCompare(a.step));
    const records = overlapping(first, next, "a");
    second.restoreEarlier(byName(records));
    assert.deepEqual(second.objects, first.objects, `seed ${seed}`);
    third.restoreEarlier(byName([...records, ...overlapping(second, next, "b")]));
    assert.deepEqual(third.objects, second.objects, `seed ${seed}`);
  }
});
