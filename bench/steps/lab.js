// The processes and the directory of one measurement.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, openSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
/** @import { ChildProcess, SpawnOptions } from "node:child_process" */

/** @type {Set<ChildProcess>} */
const running = new Set();
/**
 * Ends a process and its children.
 * @param {ChildProcess} child
 */
const kill = (child) => process.kill(-Number(child.pid), "SIGKILL");
process.on("exit", () => running.forEach(kill));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

// The script run has made a new network. So all ports are free, and these are below those of outgoing connections.
let lastPort = 20_000;
export const freePort = () => ++lastPort;

export class Lab {
  #closing = false;
  /** @type {Set<ChildProcess>} */
  #stopped = new Set();

  /** @param {string} name */
  constructor(name) {
    this.dir = mkdtempSync(join(tmpdir(), `runlog-steps-${name}-`));
  }

  /**
   * Starts a process. If it ends before close, the benchmark fails.
   * @param {string} program
   * @param {string[]} args
   * @param {SpawnOptions} [options]
   */
  start(program, args, options) {
    const log = join(this.dir, "errors.log");
    const child = spawn(program, args, {
      cwd: this.dir,
      detached: true,
      stdio: ["ignore", "ignore", openSync(log, "a")],
      ...options,
    });
    child.on("spawn", () => running.add(child));
    return child.on("exit", (code, signal) => {
      running.delete(child);
      if (!this.#closing && !this.#stopped.has(child))
        throw new Error(`${program} has ended with ${code ?? signal}: see ${log}`);
    });
  }

  /**
   * Runs a program to its end, and returns its output. If it fails, so does the benchmark.
   * @param {string} program
   * @param {string[]} args
   * @param {SpawnOptions} [options]
   */
  async run(program, args, options) {
    const child = this.start(program, args, { stdio: ["ignore", "pipe", "inherit"], ...options });
    this.#stopped.add(child);
    const output = text(/** @type {import("node:stream").Readable} */ (child.stdout));
    const [code, signal] = await once(child, "exit");
    if (code !== 0) throw new Error(`${program} ${args.join(" ")} has ended with ${code ?? signal}`);
    return output;
  }

  /**
   * Starts a JavaScript program of the directory hosts.
   * @param {string} name
   * @param {string[]} args
   */
  startHost(name, ...args) {
    return this.start(process.execPath, [join(import.meta.dirname, "hosts", name), ...args]);
  }

  /**
   * Lets a process end in order.
   * @param {ChildProcess} child
   */
  async stop(child) {
    this.#stopped.add(child);
    child.kill();
    await once(child, "exit");
  }

  /** Ends the processes, and deletes the directory. After an error it is not called, so that the log stays. */
  async close() {
    this.#closing = true;
    await Promise.all([...running].map((child) => (kill(child), once(child, "exit"))));
    rmSync(this.dir, { recursive: true, maxRetries: 5 });
  }
}

/**
 * Repeats an attempt until the processes are ready for it.
 * @template T
 * @param {() => Promise<T>} attempt
 */
export async function whenReady(attempt) {
  const end = Date.now() + 120_000;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > end) throw error;
      await sleep(100);
    }
  }
}

/**
 * Sends a GET, or a POST with a JSON body.
 * @param {string} url
 * @param {unknown} [body]
 */
export async function request(url, body) {
  const post = { method: "POST", body: JSON.stringify(body), headers: { "content-type": "application/json" } };
  const response = await fetch(url, body === undefined ? {} : post);
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response;
}

const msPerTick = 10;

/**
 * Returns the processor time of processes and of their children.
 * @param {Array<{pid?: number}>} processes
 */
export function cpuMs(processes) {
  const wanted = new Set(processes.map(({ pid }) => pid));
  let ticks = 0;
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
      const [, parent, , , , , , , , , , ...times] = stat
        .slice(stat.lastIndexOf(")") + 2)
        .split(" ")
        .map(Number);
      if (wanted.has(Number(pid)) || wanted.has(parent)) ticks += times[0] + times[1] + times[2] + times[3];
    } catch {
      // the process has ended
    }
  }
  return ticks * msPerTick;
}

/**
 * Returns the ms of CPU that a process uses during some work. The ticks of `cpuMs` are too long for that.
 * @param {{ pid?: number }} child
 * @param {() => Promise<unknown>} work
 */
export async function cpuDuring({ pid }, work) {
  const read = () =>
    readdirSync(`/proc/${pid}/task`).reduce(
      (ns, task) => ns + parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "utf8")),
      0,
    );
  const before = read();
  await work();
  return (read() - before) / 1e6;
}
