// What all JavaScript tests need: a cluster of three real nodes, processes that are killed, and requests that fail.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { request } from "node:https";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {import("node:child_process").ChildProcess} Process */
/** @typedef {Awaited<ReturnType<typeof startCluster>>} Cluster */

/**
 * until polls, for three minutes at most. A busy machine needs this time to install and start an example.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} is
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(what, is) {
  for (const end = Date.now() + 180_000; Date.now() < end; await sleep(20)) {
    const value = await is();
    if (value) return value;
  }
  throw new Error("still waiting: " + what);
}

/**
 * Returns a server that does not keep the process alive, or nothing if the port is in use.
 * @param {number} port
 * @returns {Promise<import("node:net").Server | undefined>}
 */
const listen = (port) =>
  new Promise((done) => {
    const server = createServer()
      .on("error", () => done(undefined))
      .listen(port, "127.0.0.1", () => done(server.unref()));
  });

/** @param {number} port */
async function isFree(port) {
  const server = await listen(port);
  return server !== undefined && new Promise((done) => server.close(() => done(true)));
}

/** The blocks are those of internal/freeport. The process that listens on the first port of a block owns it. */
const portRanges = (async function* () {
  for (let i = 0; i < 84; i++) {
    const block = 10_240 + 256 * ((process.pid + i) % 84);
    if (!(await listen(block))) continue;
    for (let first = block + 1; first + 6 <= block + 256; first += 6) {
      if ((await Promise.all([0, 1, 2, 3, 4, 5].map((n) => isFree(first + n)))).every(Boolean)) yield first;
    }
  }
})();

/**
 * Returns the first of six free ports. No other test gets them while this process runs. They are below the ports
 * that the kernel gives to outgoing connections.
 */
export const freePorts = async () =>
  (await portRanges.next()).value ?? Promise.reject(new Error("other processes have all ports"));

/** @param {Process} child */
const runs = (child) => child.exitCode === null && child.signalCode === null;

/**
 * Ends a process, by default like a power failure. It returns when the process is gone.
 * @param {Process} child
 * @param {NodeJS.Signals} [signal]
 */
export async function kill(child, signal = "SIGKILL") {
  if (!runs(child)) return;
  const gone = once(child, "exit");
  child.kill(signal);
  await gone;
}

/**
 * The folders of the clusters that have not stopped.
 * @type {Set<string>}
 */
const clusters = new Set();
/** @type {ReturnType<typeof setTimeout> | undefined} */
let leftoversTimer;

/**
 * Ends a process that outlives its last cluster. Writers and readers repeat their requests without end, so one
 * that a test has left behind would keep the process alive for ever.
 */
function endLeftovers() {
  console.error(
    `The last cluster has stopped, but this process still has: ${process.getActiveResourcesInfo().join(", ")}`,
  );
  process.emit("beforeExit", 0); // node:test now fails the tests that have not ended. `exit` alone would hide them
  setTimeout(() => process.exit(), 1000).unref();
}

/** Returns RUNLOG_BINARY, where the test kit also looks. If that is not set, it builds the program and sets it. */
export function provideBinary() {
  if (process.env.RUNLOG_BINARY) return process.env.RUNLOG_BINARY;
  const dir = mkdtempSync(join(tmpdir(), "runlog-js-"));
  const binary = join(dir, "runlog");
  process.once("exit", () => rmSync(dir, { recursive: true, force: true }));
  execFileSync("go", ["build", "-o", binary, "./cmd/runlog"], {
    cwd: resolve(import.meta.dirname, "../.."),
    stdio: "inherit",
  });
  return (process.env.RUNLOG_BINARY = binary);
}

/**
 * Starts three nodes on free ports, and waits until they are ready. A node that is killed starts again.
 * A process that has stopped all its clusters must end, or start another one, within 30 s.
 * @param {object} [options]
 * @param {boolean} [options.secure] with HTTPS and access control
 * @param {boolean} [options.archive] with the folder "archive" in `dir` as its archive. It is off at first
 * @param {boolean} [options.single] only one node
 * @param {string[]} [options.flags] of each node
 * @param {string} [options.binary] the runlog program.
 */
export async function startCluster({
  secure = false,
  archive = false,
  single = false,
  flags = [],
  binary = provideBinary(),
} = {}) {
  const dir = mkdtempSync(join(tmpdir(), "runlog-js-"));
  clusters.add(dir);
  clearTimeout(leftoversTimer);
  const port = await freePorts();
  const members = (single ? [0] : [0, 1, 2]).map((i) => ({
    id: `n${i + 1}`,
    http: `127.0.0.1:${port + i}`,
    raft: `127.0.0.1:${port + 3 + i}`,
  }));
  const urls = members.map(({ http }) => `${secure ? "https" : "http"}://${http}`);
  const pki = join(dir, "pki");
  const ca = join(pki, "n1", "ca.crt");
  const operator = join(pki, "operator.json");
  const run = (/** @type {string[]} */ command, env = process.env) =>
    execFileSync(binary, command, { env, encoding: "utf8", stdio: "pipe" }).trim();
  const asOperator = (/** @type {string[]} */ ...command) => run(command, { ...process.env, RUNLOG_ACCESS: operator });
  if (secure) run(["secure", "pki", "--out", pki, ...members.flatMap(({ id, http }) => ["--node", `${id}=${http}`])]);
  const bootstrap = members.map(({ id, raft, http }) => `${id}=${raft}@${http}`).join(",");
  const startNode = (/** @type {typeof members[0]} */ { id, http, raft }, program = binary, ownFlags = flags) =>
    new Node(program, join(dir, `${id}.log`), [
      "serve",
      "--id",
      id,
      "--data",
      join(dir, id),
      "--http",
      http,
      "--raft",
      raft,
      "--bootstrap",
      bootstrap,
      ...(secure ? ["--secure", join(pki, id)] : []),
      ...(archive ? ["--archive", join(dir, "archive")] : []),
      ...ownFlags,
    ]);
  const startNodes = () => members.map((member) => startNode(member));
  let nodes = startNodes();
  const cluster = {
    urls,
    binary,
    /** A folder that `stop` deletes. */
    dir,
    /** The name of the file that NODE_EXTRA_CA_CERTS needs for a secure cluster. */
    ca,
    /** The key of a secure cluster that may do everything. */
    root: /** @type {string} */ (secure ? JSON.parse(readFileSync(operator, "utf8")).key : ""),
    /** @param {string[]} flags of `runlog key create` */
    key: (...flags) => asOperator("key", "create", "test", ...flags),
    /** @param {string[]} flags of `runlog key ticket` */
    ticket: (...flags) => asOperator("key", "ticket", ...flags),
    /** A `fetch` that trusts the certificates of this cluster. */
    fetch: secure ? fetchTrusting(ca) : fetch,
    /** @param {number} node from 1 to 3. A node that is down has no process id */
    pidOf: (node) => nodes[node - 1].pid,
    /** @param {number} node from 1 to 3 */
    kill: (node) => kill(nodes[node - 1].process),
    /** @returns {Promise<number>} the node that leads, from 1 to 3 */
    leader: () =>
      until("a leader", async () => {
        for (const url of urls) {
          const headers = secure ? { Authorization: `Bearer ${cluster.root}` } : undefined;
          const { leader } = await cluster.fetch(`${url}/v1/cluster`, { headers }).then(
            (answer) => answer.json(),
            () => ({}),
          );
          if (leader) return Number(leader.slice(1));
        }
      }),
    /**
     * Starts all nodes again.
     * @param {string[]} otherFlags
     */
    async restart(otherFlags) {
      await Promise.all(nodes.map((node) => node.stop()));
      flags = otherFlags;
      nodes = startNodes();
    },
    /**
     * Stops a node as an operator does, and waits until it is ready again.
     * @param {number} node from 1 to 3
     * @param {string} program
     * @param {string[]} ownFlags
     * @param {() => Promise<unknown>} [whileStopped]
     */
    async replace(node, program, ownFlags, whileStopped) {
      await nodes[node - 1].stop("SIGTERM");
      await whileStopped?.();
      nodes[node - 1] = startNode(members[node - 1], program, ownFlags);
      await until("a ready node", () => isReady(urls[node - 1]));
    },
    /**
     * Replaces the data of all nodes, and starts them again.
     * @param {string} backup a file in `dir`
     */
    async restore(backup) {
      await Promise.all(nodes.map((node) => node.stop()));
      for (const { id } of members) {
        rmSync(join(dir, id), { recursive: true });
        run([
          "restore",
          join(dir, backup),
          "--keep-keys",
          "--resume",
          "--id",
          id,
          "--data",
          join(dir, id),
          "--bootstrap",
          bootstrap,
        ]);
      }
      nodes = startNodes();
    },
    async stop() {
      await Promise.all(nodes.map((node) => node.stop()));
      rmSync(dir, { recursive: true, force: true });
      if (clusters.delete(dir) && clusters.size === 0) leftoversTimer = setTimeout(endLeftovers, 30_000).unref();
    },
  };
  /** @type {(url: string) => Promise<boolean>} */
  const isReady = (url) =>
    cluster.fetch(`${url}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  try {
    await until("three ready nodes", async () => {
      const ended = nodes.find((node) => node.pid === undefined);
      if (ended)
        throw new Error(`a node has ended. The end of its log:\n${readFileSync(ended.log, "utf8").slice(-4000)}`);
      return (await Promise.all(urls.map(isReady))).every(Boolean);
    });
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

/** A process that starts again half a second after its end, until it is stopped or the tests end. */
class Node {
  #stopped = false;
  #leave = () => void this.process.kill("SIGKILL");

  /**
   * @param {string} binary
   * @param {string} log the file for its output
   * @param {string[]} command
   */
  constructor(binary, log, command) {
    this.log = log;
    const start = () => {
      const output = openSync(log, "a");
      const child = spawn(binary, command, { stdio: ["ignore", output, output] });
      closeSync(output);
      return child.once("exit", () => setTimeout(() => this.#stopped || (this.process = start()), 500).unref());
    };
    /** @type {Process} */
    this.process = start();
    process.once("exit", this.#leave);
  }

  get pid() {
    return runs(this.process) ? this.process.pid : undefined;
  }

  /** @param {NodeJS.Signals} [signal] */
  stop(signal) {
    this.#stopped = true;
    process.off("exit", this.#leave);
    return kill(this.process, signal);
  }
}

/**
 * Returns a `fetch` that trusts a certificate authority. Node's own `fetch` cannot learn this after the start
 * of the process.
 * @param {string} ca the name of the file
 * @returns {typeof fetch}
 */
function fetchTrusting(ca) {
  return (url, { method, headers, body, signal } = {}) =>
    new Promise((done, failed) => {
      const sent = request(
        String(url),
        { method, headers: /** @type {any} */ (headers), signal: signal ?? undefined, ca: readFileSync(ca) },
        (answer) => {
          const { statusCode: status = 0 } = answer;
          const stream = new ReadableStream({
            start(controller) {
              answer.on("data", (data) => controller.enqueue(new Uint8Array(data)));
              answer.on("end", () => controller.close());
              answer.on("error", (error) => controller.error(error));
            },
            cancel: () => void answer.destroy(),
          });
          done(
            new Response(status === 204 || status === 304 ? null : stream, {
              status,
              headers: /** @type {any} */ (answer.headers),
            }),
          );
        },
      );
      sent.on("error", failed).end(body);
    });
}

/**
 * A fetch that fails as networks do: `before` the request reaches the node, or `after` the node has responded.
 * @param {() => "before" | "after" | undefined} fault
 * @returns {typeof fetch}
 */
export function failingFetch(fault) {
  return async (...request) => {
    const when = fault();
    if (when === "before") throw new TypeError("the connection was refused");
    const response = await fetch(...request);
    if (when !== "after") return response;
    await response.body?.cancel();
    throw new TypeError("the answer was lost");
  };
}

/**
 * Returns an error response as a node gives it.
 * @param {number} status
 * @param {string} code
 * @param {string} [detail]
 */
export const refusal = (status, code, detail = code) =>
  Response.json({ type: `urn:runlog:problem:${code}`, status, code, detail }, { status });

/** `make fresh` sets this number to get other cases. A test that does not draw with `random` adds it to its seeds. */
export const seedOffset = Number(process.env.RUNLOG_SEED_OFFSET ?? 0);

/**
 * Returns a repeatable sequence of numbers from 0 to 1. It adds `seedOffset` to the seed.
 * @param {number} seed
 */
export function random(seed) {
  seed += seedOffset;
  return () => {
    seed = (seed + 0x6d2b79f5) | 0;
    let t = Math.imul(seed ^ (seed >>> 15), 1 | seed);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  };
}
