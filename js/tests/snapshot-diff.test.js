import assert from "node:assert/strict";
import { it } from "node:test";
import { apply } from "../src/context/apply-change.js";
import { NotData } from "../src/context/context-codec.js";
import { snapshot } from "../src/context/snapshot.js";
import { changesBetween } from "../src/context/snapshot-diff.js";
import { random } from "./stage.js";

/**
 * Returns what a function changes in an object, after a way through JSON.
 * @param {object} root
 * @param {() => unknown} change
 * @returns {import("../src/context/snapshot-diff.js").Change[]}
 */
function changesOf(root, change) {
  const before = snapshot(root);
  change();
  return JSON.parse(JSON.stringify([...changesBetween(before, snapshot(root))]));
}

/** @param {number} seed */
function generator(seed) {
  const next = random(seed);
  /** @type {<T>(choices: T[]) => T} */
  const pick = (choices) => choices[Math.floor(next() * choices.length)];
  const key = () => pick(["a", "b", "c", "length", "constructor"]);
  /** @returns {unknown} */
  const value = (depth = 0) => {
    const some = () => Array.from({ length: pick([0, 1, 3]) }, () => value(depth + 1));
    return pick(
      /** @type {Array<() => unknown>} */ ([
        next,
        key,
        () => pick([null, undefined, true, NaN, -Infinity, 12345678901234567890n]),
        () => new Date(Math.floor(next() * 1e12)),
        () => new Set([key(), key()]),
        () => Uint8Array.of(1, next() * 256),
        ...(depth < 3
          ? [
              some,
              some,
              () => Object.fromEntries(some().map((one) => [key(), one])),
              () => new Map(some().map((one, i) => [pick([i, key()]), one])),
            ]
          : []),
      ]),
    )();
  };
  /** @param {any} place */
  const change = (place) => {
    if (place instanceof Date) return void place.setTime(7);
    if (place instanceof Set) return void (place.delete(key()) || place.add(next()));
    if (place instanceof Uint8Array) return void place[0]++;
    const inner = (place instanceof Map ? [...place.values()] : Object.values(place)).filter(
      (one) => typeof one === "object" && one !== null,
    );
    if (inner.length > 0 && next() < 0.6) change(pick(inner));
    else if (place instanceof Map) void (place.delete(key()) || place.set(key(), value(2)));
    else if (Array.isArray(place))
      pick([() => place.push(value(2)), () => place.shift(), () => place.reverse(), () => place.splice(0)])();
    else pick([() => delete place[key()], () => (place[key()] = value(1))])();
  };
  return { root: () => ({ a: value(), b: value(), c: [value(), value()] }), change };
}

it("the changes of one object make an equal object equal again", () => {
  for (let seed = 1; seed <= 500; seed++) {
    const { root, change } = generator(seed);
    const [first, second] = [root(), generator(seed).root()];
    for (let tool = 0; tool < 3; tool++) {
      for (const one of changesOf(first, () => [1, 2, 3].forEach(() => change(first)))) apply(second, one);
      assert.deepEqual(second, first, `seed ${seed}`);
    }
  }
});

it("objects are changed in place, also with cycles", () => {
  const cart = () => {
    const made = { items: /** @type {string[]} */ ([]), self: {} };
    return (made.self = made);
  };
  const [first, second] = [cart(), cart()];
  const { items } = second;
  for (const change of changesOf(first, () => first.items.push("lamp"))) apply(second, change);
  assert.deepEqual(items, ["lamp"]);
});

it("a property named __proto__ stays a property", () => {
  const [first, second] = /** @type {any[]} */ ([{}, {}]);
  const proto = { value: { admin: true }, enumerable: true, writable: true, configurable: true };
  for (const change of changesOf(first, () => Object.defineProperty(first, "__proto__", proto))) apply(second, change);
  assert.deepEqual([second.admin, Object.keys(second)], [undefined, ["__proto__"]]);
  assert.throws(() => apply({}, ["set", ["__proto__", "admin"], true]), NotData);
});

it("a new function, a new instance of a class and a new cycle are not data", () => {
  const cycle = /** @type {unknown[]} */ ([]);
  cycle.push(cycle);
  for (const value of [() => {}, new URL("http://localhost"), cycle, Symbol()]) {
    const context = {};
    assert.throws(() => changesOf(context, () => Object.assign(context, { value })), NotData);
  }
});
