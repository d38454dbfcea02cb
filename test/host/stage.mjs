// @ts-check
// A cluster of three real nodes, and hosts that can be killed.
import { execFileSync, spawn } from "node:child_process";
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { freePorts as freePort, startCluster, until } from "../../js/tests/stage.js";

export { freePort, until };

const repository = resolve(import.meta.dirname, "../..");

/**
 * Reports whether a process is running. A process that has ended but still has an entry in the process table is not.
 * @param {number} pid
 */
export function alive(pid) {
  try {
    return !/^\d+ \(.*\) [ZX]/s.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

/**
 * Lists the processes that another one started.
 * @param {number} pid
 * @returns {number[]}
 */
export function children(pid) {
  try {
    return readdirSync(`/proc/${pid}/task`).flatMap((thread) =>
      readFileSync(`/proc/${pid}/task/${thread}/children`, "utf8").split(" ").filter(Boolean).map(Number),
    );
  } catch {
    return [];
  }
}

/** @param {number} pid */
const kill = (pid) => {
  try {
    process.kill(pid, "SIGKILL");
  } catch {} // it may have ended already
};

/** A scratch folder with the binaries, and a cluster. */
export class Stage {
  /** @type {import("../../js/tests/stage.js").Cluster | undefined} */
  #cluster;
  /** @type {Host[]} */
  #hosts = [];
  dir = "";
  runlog = "";
  /** @type {string[]} */
  urls = [];

  get cluster() {
    if (!this.#cluster) throw new Error("the stage is not started");
    return this.#cluster;
  }

  /**
   * Builds runlog, unless the environment names it, and starts the nodes.
   * @param {{ secure?: boolean }} [options]
   */
  async start(options) {
    this.#cluster = await startCluster(options);
    ({ dir: this.dir, binary: this.runlog, urls: this.urls } = this.#cluster);
    return this;
  }

  /** Returns the options for the scripted agent. It builds the agent, unless the environment names it. */
  #scripted() {
    const agent = process.env.AGENT_BINARY ?? join(this.dir, "agent");
    if (!existsSync(agent))
      execFileSync("go", ["build", "-o", agent, "./test/host/agent"], { cwd: repository, stdio: "inherit" });
    return { command: [agent], env: { ...process.env, SCRIPTED_AGENT_DIR: this.dir, SCRIPTED_AGENT_CAN: "load" } };
  }

  /**
   * Ends nodes like a power failure. They are started again automatically.
   * @param {...number} nodes from 1 to 3
   */
  killNodes(...nodes) {
    for (const node of nodes) this.#cluster?.kill(node);
  }

  /**
   * Sends a GET request to the first node that responds.
   * @param {string} path
   * @returns {Promise<any>}
   */
  get(path) {
    return until(path, async () => {
      for (const url of this.urls) {
        const answer = await fetch(url + path)
          .then((r) => r.ok && r.json())
          .catch(() => null);
        if (answer) return answer;
      }
      return null;
    });
  }

  /**
   * Starts `runlog host`. Without a command it runs the scripted agent. With one, `env` is the whole environment.
   * @param {Partial<HostOptions>} [options]
   */
  async host(options = {}) {
    const { command, env } = options.command ? { command: options.command, env: {} } : this.#scripted();
    const host = new Host(this, {
      agent: "mock",
      name: "a",
      flags: [],
      port: await freePort(),
      ...options,
      command,
      env: { ...env, ...options.env },
    });
    this.#hosts.push(host);
    await host.start();
    return host;
  }

  async stop() {
    for (const h of this.#hosts) await h.stop();
    await this.#cluster?.stop();
  }
}

/**
 * @typedef {object} HostOptions
 * @property {string} agent what clients call the agent
 * @property {string} name the host's
 * @property {string[]} command
 * @property {Record<string, string>} env
 * @property {string[]} flags
 * @property {number} port
 */

/** A `runlog host`: the parent, its worker, and the agent below it. */
export class Host {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #parent;

  /**
   * @param {Stage} stage
   * @param {HostOptions} options
   */
  constructor(stage, options) {
    this.stage = stage;
    this.options = options;
    this.url = `http://127.0.0.1:${options.port}`;
    this.log = "";
  }

  async start() {
    const { agent, name, command, env, flags, port } = this.options;
    const parent = spawn(
      this.stage.runlog,
      [
        "host",
        "--listen",
        `127.0.0.1:${port}`,
        "--server",
        this.stage.urls.join(","),
        "--agent",
        agent,
        "--name",
        name,
        ...(flags.includes("--workspace") ? flags : [...flags, "--shared-files"]),
        "--",
        ...command,
      ],
      { stdio: ["ignore", "pipe", "pipe"], env },
    );
    this.#parent = parent;
    parent.stderr.setEncoding("utf8").on("data", (text) => {
      this.log += text;
    });
    await new Promise((ready, failed) => {
      parent.stdout.once("data", ready);
      parent.once("exit", (code) => failed(new Error(`runlog host ended with ${code}:\n${this.log}`)));
    });
  }

  get pid() {
    return this.#parent?.pid ?? 0;
  }

  /**
   * Sends a message that the SDK has no method for.
   * @param {object} message
   */
  async post(message) {
    const response = await fetch(`${this.url}/v1/acp/other`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ jsonrpc: "2.0", ...message }),
    });
    return response.text();
  }

  /** Kills the process that runs the agent. The parent starts another. */
  async killWorker() {
    const [worker] = await until("a worker", () => (children(this.pid).length > 0 ? children(this.pid) : null));
    kill(worker);
  }

  /** Kills the whole host, and returns once it is gone. */
  async kill() {
    const parent = this.#parent;
    if (!parent || parent.exitCode !== null || parent.signalCode !== null) return;
    const gone = new Promise((done) => parent.once("exit", done));
    const workers = children(this.pid);
    kill(this.pid);
    workers.forEach(kill);
    await gone;
  }

  /** Ends the host as an operator does. */
  async stop() {
    const parent = this.#parent;
    if (!parent || parent.exitCode !== null || parent.signalCode !== null) return;
    const gone = new Promise((done) => parent.once("exit", done));
    parent.kill("SIGTERM");
    await gone;
  }
}
