// The host answers the questions of all pages. Any number of hosts can run. If one dies, another one continues its answers.
import { invoke } from "@runlog/client/ai-sdk";
import { isStepCount, streamText } from "ai";
import { log } from "./log.js";
import { model } from "./model.js";
import { tools } from "./tools.js";

const agent = {
  model,
  tools,
  instructions: "You help to plan trips. Answer briefly and in plain text.",
  toolApproval: /** @type {const} */ ({ book: "user-approval" }),
  stopWhen: isStepCount(10),
};

// Both release the runs, so that another host can continue at once. A deploy first lets the running steps finish.
process.on("SIGTERM", () => log.drain().then(() => process.exit()));
process.on("SIGINT", () => log.close().then(() => process.exit()));

console.log(`host ${process.pid} uses the model ${model.modelId}`);
await log.serve((run) => invoke(run, streamText, { ...agent, steer: run.input.forwardedProps?.steer === true }), {
  onEnd: ({ runId, status, error }) => console.log(`run ${runId} is ${status}`, error ?? ""),
});
