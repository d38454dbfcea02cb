// Plays the user, who asks and sends a correction. It also kills all hosts twice.
import { runlog } from "@runlog/client";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Hosts, startCluster } from "./processes.js";

const { nodes, stop } = process.env.RUNLOG ? { nodes: process.env.RUNLOG.split(","), stop() {} } : await startCluster();
const log = runlog(nodes);
const hosts = new Hosts(nodes);
const threadId = `research-${crypto.randomUUID().slice(0, 8)}`;

/**
 * During a reply, a message waits in the queue of the thread. There the agent's inbox finds it. The research
 * takes long, so it keeps waiting while no host is alive.
 * @param {string} content
 */
function say(content) {
  console.log(`The user says: ${content}`);
  return log.ask(
    { messages: [{ id: crypto.randomUUID(), role: "user", content }] },
    { threadId, agent: "researcher", onBusy: "enqueue", keepWaiting: true },
  );
}

/**
 * Returns the children of a run.
 * @param {string} callerRunId
 * @returns {Promise<import("@runlog/client").RunInfo[]>}
 */
const scoutsOf = async (callerRunId) =>
  (
    await (
      await fetch(`${nodes[0]}/v1/runs?${new URLSearchParams({ callerRunId, consistency: "linearizable" })}`)
    ).json()
  ).runs;

const { runId } = await say("Find a city for our team meeting.");
while ((await scoutsOf(runId)).length < 5 && !(await log.run(runId))?.ended) await sleep(100);
console.log("The scouts have their tasks.");
await say("Please leave out Oslo.");

for await (const { event } of log.tail(runId)) {
  if (event.type === "RUN_ERROR") throw new Error(`The run has failed: ${event.message}`);
  if (event.type !== "CUSTOM") continue;
  if (event.name === "runlog.taken") console.log("The researcher has taken the correction.");
  else if (event.name === "runlog.waiting") console.log("The researcher sleeps, and has no host.");
  else continue;
  await hosts.killAndReplace();
}

console.log("\nThe scouts:");
for (const scout of await scoutsOf(runId)) {
  const [city, ...answers] = (await log.history(scout.threadId)).messages;
  console.log(`  ${city.content}: ${scout.status}, ${answers.length} answer`);
}
console.log("\nThe transcript:");
for (const { role, content } of (await log.history(threadId)).messages) console.log(`  ${role}: ${content}`);

await hosts.kill();
await stop();
