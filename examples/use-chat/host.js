// The host replies to the messages of all frontends. Any number of hosts can run. If one dies, another one continues
// its replies.
import { agentOf } from "./agent.js";
import { log } from "./log.js";
import { model } from "./model.js";
import { tools } from "./tools.js";

// Both release the runs, so that another host can continue at once. A deploy first lets the running steps finish.
process.on("SIGTERM", () => log.drain().then(() => process.exit()));
process.on("SIGINT", () => log.close().then(() => process.exit()));

console.log(`host ${process.pid} uses the model ${model.modelId}`);
await log.serve(agentOf(model, tools), {
  onEnd: ({ runId, status, error }) => console.log(`run ${runId} is ${status}`, error ?? ""),
});
