// A host with steps. Its model never says the same twice.
import { gate, host } from "./gate.js";

/**
 * @param {string} name
 * @param {import("../index.js").Step} step
 */
async function model(name, step) {
  const words = [`${name} `, crypto.randomUUID()];
  step.reasoning(crypto.randomUUID());
  step.text(words[0]);
  await gate(name);
  step.text(words[1]);
  return words.join("");
}

await host(async (run) => {
  const plan = await run.step("model", async (step) => {
    const text = await model("plan", step);
    const ids = ["charge", "email"].map((name) => `${name}-${crypto.randomUUID()}`);
    for (const id of ids) step.toolCall(id, id.split("-")[0], { id });
    return { text, ids };
  });
  const results = await Promise.all([
    run.tool(plan.ids[0], () => ({ charged: crypto.randomUUID() })),
    run.tool(plan.ids[1], () => `"sent ${crypto.randomUUID()}"`),
  ]);
  const answer = await run.step("model", (step) => model("answer", step));
  return [plan.text, ...results, answer];
});
