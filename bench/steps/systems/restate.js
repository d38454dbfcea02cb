// Three nodes of Restate that sync each record on two of them, and a host with its SDK.
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, rpc } from "@restatedev/restate-sdk-clients";
import { freePort, request, whenReady } from "../lab.js";
/** @import { Job } from "../hosts/agent.js" */
/** @import { Lab } from "../lab.js" */

const program = join(
  import.meta.dirname,
  `../node_modules/@restatedev/restate-server-linux-${process.arch}/bin/restate-server`,
);

/** On two cores, Restate's default of 24 is slower. */
const partitions = 3;

/** A new cluster moves its leaders for some seconds. */
const settleMs = 6000;

/**
 * @param {Lab} lab
 * @param {number} round
 */
export async function startRestate(lab, round) {
  const address = () => `127.0.0.1:${freePort()}`;
  const nodes = ["n1", "n2", "n3"].map((name) => ({ name, peers: address(), admin: address(), ingress: address() }));
  const servers = nodes.map((node) => {
    const settings = {
      "node-name": node.name,
      "auto-provision": node === nodes[0],
      "disable-telemetry": true,
      "default-num-partitions": partitions,
      "default-replication": 2,
      "bifrost.default-provider": "replicated",
      "log-server.rocksdb-disable-wal-fsync": false,
      "listen-mode": "tcp",
      "bind-address": node.peers,
      "advertised-host": "127.0.0.1",
      "advertised-address": `http://${node.peers}`,
      "metadata-client.addresses": nodes.map(({ peers }) => `http://${peers}`),
      "admin.bind-address": node.admin,
      "ingress.bind-address": node.ingress,
    };
    const file = join(lab.dir, `${node.name}.toml`);
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`)
        .join(""),
    );
    return lab.start(program, ["--config-file", file]);
  });
  const port = freePort();
  const host = lab.startHost("restate.js", String(port));
  await whenReady(() => request(`http://${nodes[0].admin}/deployments`, { uri: `http://127.0.0.1:${port}` }));

  /** @type {typeof import("../hosts/restate.js").agents} */
  const agents = { name: "agents" };
  const client = connect({ url: `http://${nodes[round % nodes.length].ingress}` }).serviceClient(agents);
  /**
   * The request has a key, like each `ask` of runlog.
   * @param {Job} job
   */
  const call = async (job) => client.run(job, rpc.opts({ idempotencyKey: randomUUID() }));
  await whenReady(() => call({ steps: 1 }));
  await sleep(settleMs);
  return { servers, host, call };
}
