import assert from "node:assert/strict";
import { it } from "node:test";
import { runInNewContext } from "node:vm";
import { decode, encode, plainJson } from "../src/value-codec.js";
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

it("a result throws for each part that JSON has dropped, also after an outer step has returned it", () => {
  class Reply {
    id = 7;
    get text() {
      return assert.fail("the getter was called");
    }
  }
  const value = {
    replies: [new Reply(), new Reply()],
    response: Object.defineProperty({}, "_request_id", { value: "r1" }),
    error: new RangeError("too far"),
    tags: new Set(["a"]),
    rows: Object.assign([1], { count: 1 }),
    samples: new Float32Array(1),
  };
  const once = back(encode(value));
  for (const got of [once, back(encode(once))]) {
    const reads = [
      () => got.replies[1].text,
      () => got.response._request_id,
      () => got.error.message,
      () => got.error.name,
      () => `${got.error}`,
      () => got.tags.size,
      () => Array.from(got.tags),
      () => got.rows.count,
      () => got.samples.length,
    ];
    for (const read of reads) assert.throws(read, /TypeError.* has not stored/, String(read));
    assert.equal(JSON.stringify(got), JSON.stringify(value));
    assert.deepEqual([got.replies[0], [...got.rows], got.replies[0].other], [{ id: 7 }, [1], undefined]);
  }
  once.replies[0].text = "own";
  assert.deepEqual(once.replies[0], { id: 7, text: "own" });
  assert.equal(back(encode(new Map([[1, new Reply()]]), true)).get(1).id, 7);
  assert.throws(() => back(encode(new Map([[1, new Reply()]]), true)).get(1).text, /has not stored text/);
});

it("the result of a step can be the input of a run if its original can", () => {
  class Money {
    cents = 5;
    toString() {
      return "5 cents";
    }
  }
  const charge = Object.defineProperty({ amount: new Money() }, "lastResponse", { value: { requestId: "r1" } });
  const reply = Object.defineProperty({}, "text", { get: () => "Hi" });
  const throughStep = (/** @type {unknown} */ value) => back(encode(value));
  for (const pass of [(/** @type {unknown} */ value) => value, throughStep]) {
    assert.deepEqual(plainJson("the input", pass(pass(charge))), { amount: { cents: 5 } });
    assert.throws(() => plainJson("the input", pass(pass(reply))), /JSON drops getters: text/);
  }
  assert.throws(() => throughStep(charge).lastResponse, /has not stored lastResponse/);
});

it("a result that loses nothing has no list of types", () => {
  class Point {
    x = 1;
    norm() {}
  }
  const shown = {
    get text() {
      return "Hi";
    },
  };
  const ofAnotherRealm = runInNewContext("({ list: [{}] })");
  const value = [new Point(), shown, new Date(0), Object.create(null), ofAnotherRealm, new Array(2)];
  assert.equal(encode(value).types, undefined);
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
