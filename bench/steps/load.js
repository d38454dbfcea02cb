// Clients that each begin their next run when they have the result of the last one.
import { now, valueBytes } from "./hosts/agent.js";
import { cpuMs } from "./lab.js";
/** @import { ChildProcess } from "node:child_process" */
/** @import { Answer, Job } from "./hosts/agent.js" */

/**
 * Servers with one host. `call` makes one run, and returns what its agent returns.
 * @typedef {{ servers: ChildProcess[], host: ChildProcess, call: (job: Job) => Promise<Answer> }} System
 */

/**
 * @param {number[]} values
 * @param {number} share
 */
export const quantile = (values, share) => values.toSorted((a, b) => a - b)[Math.floor(share * values.length)];

/**
 * Returns the steps per second, the median delays, and the processor time for each step.
 * @param {System} system
 * @param {{ clients: number, steps: number, seconds: number }} load
 */
export async function measureRuns({ servers, host, call }, { clients, steps, seconds }) {
  const used = () => {
    const { user, system } = process.cpuUsage();
    return [cpuMs(servers), cpuMs([host]), (user + system) / 1000];
  };
  /** @type {number[]} */ const starts = [];
  /** @type {number[]} */ const results = [];
  const before = used();
  const began = now();
  const client = async () => {
    do {
      const sent = now();
      const { startedAt, value } = await call({ steps });
      if (value?.length !== valueBytes) throw new Error(`a run has returned ${value}`);
      starts.push(startedAt - sent);
      results.push(now() - sent);
    } while (now() < began + 1000 * seconds);
  };
  await Promise.all(Array.from({ length: clients }, client));
  const count = results.length * steps;
  const perSecond = (1000 * count) / (now() - began);
  const [serversCpuMs, hostCpuMs, clientCpuMs] = used().map((ms, i) => (ms - before[i]) / count);
  return {
    perSecond,
    startMs: quantile(starts, 0.5),
    resultMs: quantile(results, 0.5),
    serversCpuMs,
    hostCpuMs,
    clientCpuMs,
  };
}

/** The first and the last so many seconds of a warm-up are compared. */
const comparedSeconds = 20;

/**
 * Keeps a system under full load, with long and short runs in turn. New servers are faster than those with some data.
 * It returns the rate of short runs in the last 20 s, as a share of that in the first 20 s.
 * @param {System} system
 * @param {number} seconds
 */
export async function warmUp(system, seconds) {
  await measureRuns(system, { clients: 32, steps: 5, seconds: 3 }); // for the compilers
  /** @type {number[]} */
  const rates = [];
  for (const end = now() + 1000 * seconds; now() < end;) {
    await measureRuns(system, { clients: 64, steps: 50, seconds: comparedSeconds / 2 });
    rates.push((await measureRuns(system, { clients: 64, steps: 1, seconds: comparedSeconds / 2 })).perSecond);
  }
  return rates[rates.length - 1] / rates[0];
}
