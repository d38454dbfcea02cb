// Nodes that run on a folder with given data.
import { execFile, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePorts, kill, until } from "../../js/tests/stage.js";

/** @typedef {{ id: string, raft: string, http: string }} Member */

const execute = promisify(execFile);

/**
 * Prepares the nodes n1, n2, … Each has its data in `dir`, under its id, and they share the folder "archive".
 * @param {string} binary
 * @param {string} dir
 * @param {string[]} [raftAddresses] The default is one node with a free port.
 */
export async function prepareNodes(binary, dir, raftAddresses) {
  const port = await freePorts();
  const members = (raftAddresses ?? [`127.0.0.1:${port + 5}`]).map((raft, i) => ({
    id: `n${i + 1}`,
    raft,
    http: `127.0.0.1:${port + i}`,
  }));
  // Certificates expire, so they are no part of the stored data.
  const pki = join(dir, "pki");
  await execute(binary, ["secure", "pki", "--out", pki, ...members.flatMap((m) => ["--node", `${m.id}=${m.raft}`])]);
  return members.map((member) => new Node(binary, dir, pki, member, members));
}

/** A node that checks the credential of a request, but also accepts requests without one. */
export class Node {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #process;
  #flags;

  /**
   * @param {string} binary
   * @param {string} dir
   * @param {string} pki
   * @param {Member} member
   * @param {Member[]} members
   */
  constructor(binary, dir, pki, { id, raft, http }, members) {
    this.binary = binary;
    this.url = `http://${http}`;
    this.data = join(dir, id);
    this.archive = join(dir, "archive");
    /** @type {string} */
    this.rootKey = JSON.parse(readFileSync(join(pki, "operator.json"), "utf8")).key;
    const bootstrap = members.map((m) => `${m.id}=${m.raft}@${m.http}`).join(",");
    this.#flags = {
      identity: ["--id", id, "--data", this.data, "--bootstrap", bootstrap],
      addresses: ["--http", http, "--raft", raft],
      access: ["--secure", join(pki, id), "--transition", "--plain-http"],
    };
  }

  /** Starts the node, and waits until it is ready. */
  async start() {
    const command = ["serve", ...Object.values(this.#flags).flat(), "--archive", this.archive];
    const child = (this.#process = spawn(this.binary, command, { stdio: ["ignore", "ignore", "pipe"] }));
    let log = "";
    child.stderr.setEncoding("utf8").on("data", (text) => (log += text));
    await until("a ready node", async () => {
      if (child.exitCode !== null) throw new Error(`the node has ended:\n${log}`);
      return (await fetch(`${this.url}/readyz`).catch(() => undefined))?.ok;
    });
  }

  /** @param {number} level */
  reachLevel = (level) => until(`level ${level}`, async () => (await this.get("/v1/cluster")).level === level);

  /** @param {NodeJS.Signals} [signal] SIGKILL by default */
  async stop(signal) {
    if (this.#process) await kill(this.#process, signal);
  }

  /**
   * Runs a command of the node's binary, which must succeed.
   * @param {string[]} args
   */
  run = (...args) => execute(this.binary, args);

  /**
   * Creates the node's data from a backup.
   * @param {string} file
   */
  restore = (file) => this.run("restore", file, "--keep-keys", "--resume", ...this.#flags.identity);

  /**
   * Sends a request that must succeed, and returns the text of the response.
   * @param {string} method
   * @param {string} path
   * @param {object | string} [body] a string is sent as it is
   * @param {Record<string, string>} [headers]
   */
  async text(method, path, body, headers) {
    const response = await fetch(this.url + path, {
      method,
      body: typeof body === "object" ? JSON.stringify(body) : body,
      headers: { "Content-Type": "application/json", ...headers },
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
    return text;
  }

  /** @type {(...request: Parameters<Node["text"]>) => Promise<any>} */
  json = async (...request) => JSON.parse(await this.text(...request));

  /** @param {string} path */
  get = (path) => this.json("GET", path);

  /** Switches the archive on, which moves all ended runs. Then waits until the node has dropped its copies of them. */
  async archiveEndedRuns() {
    const dropped = async () => (await this.text("GET", "/metrics")).match(/^runlog_dropped_packs_total .*/m)?.[0];
    const before = await dropped();
    await this.text("PUT", "/v1/cluster/archive", { enabled: true, keepLocalMs: 0 });
    await until("the node has dropped its copies", async () => (await dropped()) !== before);
  }

  /**
   * Waits until a run has ended, checks its status, and returns it.
   * @param {string} runId
   * @param {string} status
   */
  async expectEnd(runId, status) {
    const run = await until(`the end of ${runId}`, async () => {
      const run = await this.get(`/v1/runs/${runId}`);
      return run.ended && run;
    });
    if (run.status === status) return run;
    const { failure } = await this.get(`/v1/runs/${runId}/steps`);
    throw new Error(`the run is ${run.status}, not ${status}: ${JSON.stringify(failure ?? run.error)}`);
  }
}
