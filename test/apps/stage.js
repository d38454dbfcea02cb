// What is around an app: a node, a database, and the services that it calls. A test serves each such call itself.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { freePorts, kill, startCluster, until } from "../../js/tests/stage.js";
/** @import { ChildProcess } from "node:child_process" */

/** @param {Record<string, string>} settings the environment of the app */
export async function startStage(settings) {
  const cluster = await startCluster({ single: true });
  const dir = join(cluster.dir, "app");
  const port = await freePorts();
  mkdirSync(dir);
  const db = new DatabaseSync(join(dir, "chat.db"));
  db.exec("PRAGMA busy_timeout = 10000");
  /** @type {import("node:http").ServerResponse[]} */
  const calls = [];
  const services = createServer((_, response) => calls.push(response)).listen(port + 1, "127.0.0.1");
  await once(services, "listening");
  const callsOf = (/** @type {string} */ path) => calls.filter(({ req }) => req.url === path);
  const url = `http://127.0.0.1:${port}`;
  const env = { ...process.env, ...settings, RUNLOG_SERVER: cluster.urls[0], SERVICES: `http://127.0.0.1:${port + 1}` };
  /** @type {ChildProcess[]} */
  const started = [];

  /** @param {string[]} command it can begin with variables */
  function start(command) {
    const child = Object.assign(spawn("env", command, { cwd: dir, env }), { output: "" });
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (child.output += data));
    started.push(child);
    return child;
  }

  return {
    dir,
    db,
    url,
    callsOf,
    node: cluster.urls[0],
    /**
     * Waits for a call of a service, and returns its open response.
     * @param {string} path
     */
    call: (path, number = 1) => until(`call ${number} of ${path}`, () => callsOf(path)[number - 1]),
    /** @param {string[]} command */
    async run(command) {
      const child = start(command);
      const [code] = await once(child, "close");
      assert.equal(code, 0, child.output);
    },
    /**
     * Returns when a server responds.
     * @param {string[]} command
     */
    async serve(command) {
      const child = start([...command, "--port", String(port)]);
      await until(
        "the server",
        () => (assert.equal(child.exitCode, null, child.output), fetch(url, { method: "HEAD" }).catch(() => false)),
      );
      return child;
    },
    async stop() {
      await Promise.all(started.map((child) => kill(child)));
      services.close().closeAllConnections();
      db.close();
      await cluster.stop();
    },
  };
}
