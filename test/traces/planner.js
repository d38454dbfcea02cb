// A host whose first attempt at a tool never ends. Its argument is the address of a node.
import { runlog } from "../../js/index.js";
import { report } from "./sdk.js";

await runlog(process.argv[2], { leaseMs: 5000 }).serve(
  async (run) => {
    await run.step("model", (step) => {
      step.text(`The secret is ${Math.random()}.`);
      step.toolCall("c1", "search", { for: "a secret" });
      step.usage({ provider: "openai", model: "gpt-5", inputTokens: 600, outputTokens: 33 });
    });
    await run.tool("c1", async ({ attempt }) => {
      report(`search ${attempt}`);
      return attempt === 1 ? new Promise(() => {}) : "a secret result";
    });
    await run.sleep("nap", 300);
    await run.call("delegate", { topic: "a secret" }, { agent: "researcher" });
  },
  { agent: "planner" },
);
