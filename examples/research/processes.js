// The cluster and the hosts. They end with this process.
import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { createInterface } from "node:readline";

const folder = import.meta.dirname;
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

/**
 * @param {import("node:child_process").ChildProcess} child
 * @param {NodeJS.Signals} signal
 */
const kill = (child, signal) => child.kill(signal) && once(child, "exit");

/** Runs `runlog dev`. Inside the repository, it builds the program first. */
export async function startCluster() {
  const repository = join(folder, "../..");
  const builds = !process.env.RUNLOG_BINARY && existsSync(join(repository, "cmd/runlog"));
  if (builds) execFileSync("go", ["build", "-o", "bin/", "./cmd/runlog"], { cwd: repository, stdio: "inherit" });
  const dev = spawn(builds ? join(repository, "bin/runlog") : (process.env.RUNLOG_BINARY ?? "runlog"), ["dev"], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.once("exit", () => dev.kill());
  await once(dev, "spawn");
  for await (const line of createInterface(dev.stdout)) {
    if (line.startsWith("ready ")) return { nodes: line.split(" ").slice(1), stop: () => kill(dev, "SIGTERM") };
  }
  throw new Error("The cluster did not start. If one runs already, set RUNLOG to the addresses of its nodes.");
}

/** Hosts is two processes that run host.js. */
export class Hosts {
  #env;
  #processes;

  /** @param {string[]} nodes */
  constructor(nodes) {
    this.#env = { ...process.env, RUNLOG: nodes.join(",") };
    this.#processes = this.#start();
  }

  /** Ends all hosts like a power failure. */
  kill() {
    return Promise.all(this.#processes.map((host) => kill(host, "SIGKILL")));
  }

  async killAndReplace() {
    await this.kill();
    console.log(`kill -9 ${this.#processes.map(({ pid }) => pid).join(" ")}: all hosts are dead. Two new ones start.`);
    this.#processes = this.#start();
  }

  #start() {
    return [1, 2].map(() =>
      fork(join(folder, "host.js"), { env: this.#env }).once("exit", (code) => code && process.exit(code)),
    ); // the host has said what is wrong
  }
}
