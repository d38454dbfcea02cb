// A record keeps as much of an error as in the other languages.
import assert from "node:assert/strict";
import { it } from "node:test";
import { stepFailureOf } from "../src/records/failures.js";

it("keeps a field of 2,000 characters", () => {
  const fits = "€".repeat(2000);
  assert.deepEqual(stepFailureOf(Object.assign(new Error(), { fits, long: "x".repeat(2001) })).cause?.members, {
    fits,
  });
});
