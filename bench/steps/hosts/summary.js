// The host for the summaries of growth.js: `node summary.js URL`.
import { randomBytes } from "node:crypto";
import { runlog } from "../../../js/index.js";
import { historyFor } from "../../../js/models.js";

const text = () => randomBytes(1750).toString("hex");

await runlog(process.argv[2]).serve(
  async (run) => {
    await historyFor(run, "openai");
    await run.step("model", (step) => step.text(text()));
  },
  { agent: "summary", summarize: { aboveChars: 300_000, write: text } },
);
