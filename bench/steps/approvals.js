// What `answerOf` costs a node after an approval, in a short and in a long thread. growth.js calls it.
import { deepStrictEqual } from "node:assert";
import { dirname, join } from "node:path";
import { cpuDuring, request } from "./lab.js";

const runCounts = [30, 3000];
const rounds = 20;

/**
 * Adds a turn without a host: one run asks for an approval, and the next one calls the tool. Returns the id of that one.
 * @param {string} url
 * @param {string} threadId
 * @param {number} turn
 */
async function addApprovedTurn(url, threadId, turn) {
  const toolCallId = `call-${turn}`;
  const asking = [
    { type: "RUN_STARTED", threadId, input: { messages: [{ id: `q${turn}`, role: "user", content: "Refund it." }] } },
    { type: "TOOL_CALL_CHUNK", toolCallId, toolCallName: "refund", delta: "{}" },
    {
      type: "RUN_FINISHED",
      outcome: { type: "interrupt", interrupts: [{ id: toolCallId, reason: "approval", toolCallId }] },
    },
  ];
  const resume = [{ interruptId: toolCallId, status: "resolved", payload: { approved: true } }];
  const paying = [
    { type: "RUN_STARTED", threadId, input: { resume } },
    { type: "TOOL_CALL_RESULT", messageId: `r${turn}`, toolCallId, content: "paid ".repeat(700) },
    { type: "TEXT_MESSAGE_CHUNK", messageId: `a${turn}`, delta: "I have paid." },
    { type: "RUN_FINISHED" },
  ];
  await (await request(`${url}/v1/runs/${threadId}-asks-${turn}/events`, asking)).text();
  await (await request(`${url}/v1/runs/${threadId}-pays-${turn}/events`, paying)).text();
  return `${threadId}-pays-${turn}`;
}

/**
 * Returns the mean ms of CPU for each length, with a figure for each version.
 * @param {Array<Pick<import("./growth.js").System, "js" | "node" | "url" | "log">>} systems
 */
export async function measureApprovals(systems) {
  /** @type {Record<string, number[]>} */
  const rows = {};
  for (const runs of runCounts) {
    const threadId = `chat-${runs}`;
    const means = systems.map(() => 0);
    let turn = 0;
    for (; turn < runs / 2; turn++) await Promise.all(systems.map(({ url }) => addApprovedTurn(url, threadId, turn)));
    // The first rounds warm the caches.
    for (let round = -3; round < rounds; round++, turn++) {
      /** @type {unknown[]} */
      const results = [];
      for (const [i, { js, node, url, log }] of systems.entries()) {
        const { answerOf } = await import(join(dirname(js), "ai-sdk.js"));
        const runId = await addApprovedTurn(url, threadId, turn);
        const ms = await cpuDuring(node, async () => results.push({ ...(await answerOf(log, runId)), startedAt: 0 }));
        if (round >= 0) means[i] += ms / rounds;
      }
      deepStrictEqual(results[1], results[0]);
    }
    rows[`from run ${runs}`] = means;
  }
  return rows;
}
