// Chats of one host, each with a live reader. The text of a token is the time at which it was due. So a slow host
// cannot hide its delay by writing less.
import { now } from "./hosts/agent.js";
import { cpuMs } from "./lab.js";
import { quantile } from "./load.js";
/** @import { ChildProcess } from "node:child_process" */
/** @import { Runlog } from "../../js/index.js" */

const tokensPerSecond = 30;

/** One chat after the other begins with this gap. Tokens count from a second after the last one has begun. */
const gapMs = 5;

/** A host carries a number of chats if the 99th percentile of a token's delay is below this. */
export const limitMs = 250;

/**
 * Returns the most chats that a host carries, in steps of 100.
 * @param {{ log: Runlog, host: ChildProcess }} system
 * @param {number} seconds
 */
export async function mostChats(system, seconds) {
  /** @param {number} chats */
  async function carries(chats) {
    const { chatP50Ms, chatP99Ms } = await measureChats(system, chats, seconds);
    console.error(`${chats} chats: ${chatP50Ms.toFixed()} / ${chatP99Ms.toFixed()} ms`);
    return chatP99Ms < limitMs;
  }
  await measureChats(system, 200, 1); // for the compilers
  let most = 0;
  while (await carries(most + 400)) most += 400;
  for (const more of [200, 100]) if (await carries(most + more)) most += more;
  return most;
}

/**
 * Returns the delays of the tokens, and the cores that the host uses.
 * @param {{ log: Runlog, host: ChildProcess }} system
 * @param {number} chats
 * @param {number} seconds
 */
export async function measureChats({ log, host }, chats, seconds) {
  const first = now();
  const from = first + chats * gapMs + 1000;
  const until = from + 1000 * seconds;
  /** @param {number} time */
  const reach = (time) => new Promise((resolve) => setTimeout(resolve, Math.max(time - now(), 0)));
  /** @type {number[]} */ const delays = [];

  /** @param {number} begin */
  async function chat(begin) {
    await reach(begin);
    const chat = {
      firstAt: now(),
      everyMs: 1000 / tokensPerSecond,
      tokens: Math.ceil(((until - begin) * tokensPerSecond) / 1000),
    };
    const { runId } = await log.ask({ chat });
    let tokens = 0;
    for await (const { event } of log.tail(runId)) {
      if (event.type !== "TEXT_MESSAGE_CONTENT") continue;
      const arrived = now();
      for (const due of String(event.delta).trim().split(" ").map(Number)) {
        tokens++;
        if (due >= from) delays.push(arrived - due);
      }
    }
    if (tokens !== chat.tokens) throw new Error(`a reader has ${tokens} of ${chat.tokens} tokens`);
  }

  async function hostCores() {
    await reach(from);
    const [before, began] = [cpuMs([host]), now()];
    await reach(until);
    return (cpuMs([host]) - before) / (now() - began);
  }

  const all = Array.from({ length: chats }, (_, i) => chat(first + i * gapMs));
  const [chatCores] = await Promise.all([hostCores(), ...all]);
  return { chatP50Ms: quantile(delays, 0.5), chatP99Ms: quantile(delays, 0.99), chatCores };
}
