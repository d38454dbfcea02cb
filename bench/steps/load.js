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
