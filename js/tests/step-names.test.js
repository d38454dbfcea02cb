// The names of stored model calls must not depend on how a request is cut into blocks.
import assert from "node:assert/strict";
import { it } from "node:test";
import { digestsOf } from "../src/models/step-names.js";
import { readRequest } from "../src/models/request-recognition.js";
import { digest } from "../src/platform/digest.js";
import { random } from "./stage.js";

const variable = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-z]+/gi;
const time =
  /\d{4}-\d\d-\d\d[T ](?=\d\d:)|\d\d?(?::\d\d){1,2}(?:\.\d+)?|(?<![\d.])[12]\d{9}(?:\d{3})?(?:\.\d+)?(?!\d)/g;
const words = [
  "2027-01-01 12:30:05.5",
  "1800000000",
  "abcdefab-abcd-1bcd-abcd-abcdefabcdef",
  "T",
  "7",
  ".",
  ":",
  "-",
  "😀",
  "é",
];

it("a long request has the digests of a search of its whole text", async () => {
  const chance = random(1);
  for (const ends of [[], ["a", " "], [",", "/"], ['"', "\n"]]) {
    const pieces = [...words, ...ends];
    const prompt = Array.from({ length: 20_000 }, () => pieces[Math.floor(chance() * pieces.length)]).join("");
    for (const content of ["Hello", prompt, `9:59 ${prompt}`, `10:00 ${prompt} Go on`, prompt.replace(/\d/g, "x")]) {
      const body = JSON.stringify({ model: "m", messages: [{ role: "user", content }] });
      const { request } = await readRequest("http://model.test/chat/completions", { method: "POST", body });
      const shape = body.replace(variable, (word) => (/\d/.test(word) ? "" : word));
      const covered = [
        ["/chat/completions", "m", shape],
        ["model.test", body.replace(time, "")],
        ["model.test", body],
      ];
      const expected = await Promise.all(
        covered.map(async (parts) => (await digest(JSON.stringify(parts))).slice(0, 8)),
      );
      assert.deepEqual(request && (await digestsOf(request)).slice(1), expected);
    }
  }
});
