import assert from "node:assert/strict";
import { it } from "node:test";
import { decode, encode } from "../src/value-codec.js";
import { random } from "./stage.js";

const back = (/** @type {ReturnType<typeof encode>} */ { json, types }) =>
  decode(JSON.parse(json), types && JSON.parse(JSON.stringify(types)));

it("a step keeps bytes and BigInt, and all other values pass through JSON", () => {
  const kept = {
    png: Buffer.from("xpng").subarray(1),
    list: [new Uint8Array([1, 2]), new Uint8Array([3]).buffer, -(2n ** 70n)],
  };
  const encoded = encode({ ...kept, at: new Date(0), map: new Map([[1, 2]]), none: undefined, nan: NaN });
  assert.equal(
    encoded.json,
    '{"png":"cG5n","list":["AQI=","Aw==","-1180591620717411303424"],"at":"1970-01-01T00:00:00.000Z","map":{},"nan":null}',
  );
  assert.deepEqual(back(encoded), { ...kept, at: "1970-01-01T00:00:00.000Z", map: {}, nan: null });
  assert.deepEqual([encode(undefined), encode({ a: [1] })], [{ json: "null" }, { json: '{"a":[1]}' }]);
});

it("an exact result is the value that the tool has returned", () => {
  const next = random(1);
  const below = (/** @type {number} */ n) => Math.floor(next() * n);
  const shared = { n: 1n };
  const leaves = [
    null,
    true,
    1.5,
    "",
    "12",
    12n,
    NaN,
    -Infinity,
    shared,
    Buffer.from("a"),
    new Uint8Array(0),
    new Date(5),
    new Float32Array([0.5, NaN]),
    new BigInt64Array([1n]),
  ];
  /** @returns {unknown} */
  const value = (/** @type {number} */ depth) => {
    const some = () => Array.from({ length: below(4) }, () => value(depth - 1));
    const pairs = () =>
      some().map((member) => /** @type {[string, unknown]} */ ([["", "value", "__proto__", "0"][below(4)], member]));
    return depth === 0
      ? leaves[below(leaves.length)]
      : [
          some,
          () => Object.fromEntries(pairs()),
          () => new Map(pairs()),
          () => new Set([value(depth - 1)]),
          () => value(0),
        ][below(5)]();
  };
  for (let i = 0; i < 500; i++) {
    const wanted = value(below(4));
    assert.deepEqual(back(encode(wanted, true)), wanted);
  }
});

it("a cycle is an error", () => {
  const map = new Map();
  assert.throws(() => encode(map.set("self", map), true), /circular/);
});

it("types that do not fit change nothing", () => {
  const types = [
    ["bigint", "a"],
    ["Date", "__proto__", "x"],
    ["Set", "missing"],
    ["future", "a"],
    ["constructor", "a"],
    7,
    null,
  ];
  assert.deepEqual(decode({ a: "text" }, types), { a: "text" });
});
