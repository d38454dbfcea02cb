// Starts the real proxies with the configurations of the manual. Only the addresses change.
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, kill, until } from "../../js/tests/stage.js";

/** @typedef {import("../../js/tests/stage.js").Cluster} Cluster */

process.setMaxListeners(30); // each proxy ends at the exit

/** @param {string} name */
const howto = (name) => readFileSync(new URL(`../../docs/howto/${name}`, import.meta.url), "utf8");

/**
 * The configuration of each proxy, and its command. The commands switch off all that a proxy would do by itself: admin
 * ports, telemetry and version checks.
 * @type {Record<string, { documented: string, command: (config: string, save: (text: string, name?: string) => string)
 *   => string[] }>}
 */
export const proxies = {
  nginx: {
    documented: howto("cluster.md").split("```nginx\n")[1].split("```")[0],
    command(config, save) {
      const folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map((name) => `${name}_temp_path ${name};`)
        .join(" ");
      const file = save(
        `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${folders}\n${config} }`,
      );
      return ["nginx", "-p", ".", "-e", "stderr", "-c", file];
    },
  },
  HAProxy: {
    documented: howto("proxies/haproxy.cfg"),
    command: (config, save) => ["haproxy", "-db", "-n", "400", "-f", save(config)],
  },
  Caddy: {
    documented: howto("proxies/Caddyfile"),
    command: (config, save) => [
      "caddy",
      "run",
      "--adapter",
      "caddyfile",
      "--config",
      save(`{\nadmin off\nauto_https off\ndefault_bind 127.0.0.1\n}\n${config.replace(/^127\.0\.0\.1:/m, ":")}`),
    ],
  },
  Traefik: {
    documented: howto("proxies/traefik.yml"),
    command(config, save) {
      save(config, "routes.yml"); // Traefik would take a file traefik.yml in its folder for its static configuration
      const documented = /^# +(traefik .*)/m.exec(config)?.[1].replace("traefik.yml", "routes.yml").split(" ") ?? [];
      return [...documented, "--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"];
    },
  },
};

/**
 * Resolves when a proxy passes requests on to a cluster.
 * @param {string} name
 * @param {Cluster} cluster
 * @param {{ config?: string, path?: string }} [options] another configuration than that of the manual, and where it has
 *   the nodes
 */
export async function startProxy(name, cluster, { config = proxies[name].documented, path = "" } = {}) {
  const address = `127.0.0.1:${await freePorts()}`;
  const dir = mkdtempSync(join(cluster.dir, name));
  const local = config
    .replace(/(?<=listen )80\b|:80\b/g, address)
    .replace(/10\.0\.0\.(\d):4437/g, (_, n) => new URL(cluster.urls[n - 1]).host);
  const [program, ...flags] = proxies[name].command(
    local,
    (text, file = "config") => (writeFileSync(join(dir, file), text), join(dir, file)),
  );
  const env = { PATH: process.env.PROXY_PATH, LD_LIBRARY_PATH: process.env.PROXY_LIBRARIES, HOME: dir };
  const child = spawn(program, flags, { cwd: dir, env });
  const url = `http://${address}${path}`;
  process.once("exit", () => child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (data) => (output = (output + data).slice(-4000)));
  const clusterAt = (/** @type {string} */ base) =>
    fetch(`${base}/v1/cluster`)
      .then((answer) => answer.json())
      .then(
        ({ clusterId }) => clusterId,
        () => {},
      );
  const id = await until("the id of the cluster", () => clusterAt(cluster.urls[0]));
  await until(`an answer through ${name}`, async () => {
    if (child.exitCode !== null) throw new Error(`${name} has ended:\n${output}`);
    return (await clusterAt(url)) === id;
  });
  return { url, stop: () => kill(child) };
}
