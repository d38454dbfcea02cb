// The results of some SDKs have their text in a getter, which JSON drops.
import assert from "node:assert/strict";
import { it } from "node:test";
import { mock, play } from "./stage.js";
import { createOpenAI } from "@ai-sdk/openai";
import { generateText } from "ai";
import { blocksOf } from "../../js/tests/manual.js";
import { apiKey, clients } from "./libraries.js";

const script = () => mock.script({ turns: [{ text: "{question} ({n})" }] });
const modelAt = ({ url }) => createOpenAI({ apiKey, baseURL: `${url}/v1` }).chat("m");

for (const [name, generate] of Object.entries({
  "the AI SDK": (where) => generateText({ model: modelAt(where), prompt: "Hi" }),
  Gemini: async (where) => (await clients.google(where)).models.generateContent({ model: "m", contents: "Hi" }),
})) {
  it(`a step that loses the text of ${name} throws only when the agent reads it`, async () => {
    const report = (run) => run.step("report", () => generate(script()));
    const { runId } = await play(async (run, stop) => {
      const result = await report(run);
      assert.throws(() => result.text, /TypeError.* has not stored text/);
      await stop();
    });
    const { error } = await play(async (run) => (await report(run)).text, { runId });
    assert.match(String(error), /TypeError.* has not stored text/);
    assert.equal((await play(report)).status, "completed");
  });
}

it("the job of the guide keeps each text", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const AsyncFunction = (async () => {}).constructor;
  const { code } = blocksOf("docs/howto/steps.md", []).find(({ code }) => code.includes("generateText("));
  const job = new AsyncFunction("run", "topics", "generateText", "model", `${code}; return reports;`);
  const { result } = await play((run) => job(run, ["tides", "bees"], generateText, modelAt(script())));
  assert.match(result.join(), /tides.*,.*bees/);
  assert.equal(warn.mock.callCount(), 0);
});
