// What a turn of a chat with summaries costs after 100 and after 2,000 turns. growth.js calls it.
import { randomBytes } from "node:crypto";
import { answerOf, chatResponse } from "../../js/ai-sdk.js";
import { cpuDuring, request } from "./lab.js";

const lengths = [100, 2000];
/**
 * So many turns lie between two summaries. So the mean includes one summary, and each size of the short conversation.
 */
const rounds = 60;

/**
 * Adds finished turns without a host.
 * @param {string} url
 * @param {string} threadId
 * @param {number} turns
 */
export async function addTurns(url, threadId, turns) {
  for (let n = 0; n < turns; n++) {
    const answer = await request(`${url}/v1/runs/${crypto.randomUUID()}/events`, [
      { type: "RUN_STARTED", threadId, input: { messages: [{ id: `q${n}`, role: "user", content: "Go on." }] } },
      { type: "TEXT_MESSAGE_CHUNK", messageId: `a${n}`, delta: randomBytes(1750).toString("hex") },
      { type: "RUN_FINISHED" },
    ]);
    await answer.text();
  }
}

/**
 * Returns the mean ms of CPU for each length.
 * @param {Pick<import("./growth.js").System, "lab" | "node" | "url" | "log">} system
 */
export async function measureSummaries({ lab, node, url, log }) {
  const host = lab.startHost("summary.js", url);
  for (const turns of lengths) await addTurns(url, `chat-${turns}`, turns);
  /** @type {Record<string, number[]>} */
  const rows = {};
  for (let round = -10; round < rounds; round++) {
    // the first rounds catch up, and warm the caches
    for (const [i, turns] of lengths.entries()) {
      const count = async (
        /** @type {string} */ name,
        /** @type {{ pid?: number }} */ who,
        /** @type {() => Promise<unknown>} */ work,
      ) => {
        const ms = await cpuDuring(who, work);
        if (round >= 0) (rows[name] ??= lengths.map(() => 0))[i] += ms / rounds;
      };
      const runId = crypto.randomUUID();
      const message = { id: crypto.randomUUID(), role: "user", parts: [{ type: "text", text: "Go on." }] };
      const turn = async () =>
        (await chatResponse(log, { id: `chat-${turns}`, message }, { agent: "summary", runId })).text();
      await count("the host", host, () => count("the node", node, () => count("chatResponse", process, turn)));
      await log.result(runId);
      await count("the node for answerOf", node, () => count("answerOf", process, () => answerOf(log, runId)));
    }
  }
  await lab.stop(host);
  return rows;
}
