// PostgreSQL servers that sync each commit.
import { execFileSync } from "node:child_process";
import { chownSync, existsSync, readdirSync, realpathSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { freePort, whenReady } from "../lab.js";
/** @import { Lab } from "../lab.js" */

/**
 * Returns the path of a program of PostgreSQL. Debian does not put them into PATH.
 * @param {string} name
 */
function program(name) {
  const debian = "/usr/lib/postgresql";
  const installed = existsSync(debian) ? readdirSync(debian).map((version) => join(debian, version, "bin")) : [];
  const folders = [...String(process.env.PATH).split(delimiter), ...installed];
  const server = folders.map((dir) => join(dir, "postgres")).find(existsSync);
  if (!server) throw new Error("the program postgres is not in PATH: install PostgreSQL");
  return join(dirname(realpathSync(server)), name);
}

/** PostgreSQL does not run as root. */
const owner = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;

/**
 * Returns the output of a program of PostgreSQL.
 * @param {Lab} lab
 * @param {string} name
 * @param {string[]} args
 */
const run = (lab, name, ...args) =>
  execFileSync(program(name), args, { cwd: lab.dir, encoding: "utf8", ...owner }).trim();

/**
 * @param {Lab} lab
 * @param {string} data the server's folder
 * @param {string[]} settings
 */
async function startServer(lab, data, ...settings) {
  const port = String(freePort());
  const flags = ["fsync=on", "synchronous_commit=on", ...settings].flatMap((setting) => ["-c", setting]);
  const server = lab.start(program("postgres"), ["-D", data, "-h", "127.0.0.1", "-p", port, "-k", "", ...flags], owner);
  const url = `postgresql://bench@127.0.0.1:${port}/postgres?sslmode=disable`;
  await whenReady(async () => run(lab, "pg_isready", "-d", url));
  return { server, url };
}

/**
 * Starts one server with a new database.
 * @param {Lab} lab
 * @param {string[]} settings
 */
export function startPostgres(lab, ...settings) {
  if (owner) chownSync(lab.dir, owner.uid, owner.gid);
  run(lab, "initdb", "-D", "primary", "-U", "bench", "--auth=trust", "--encoding=UTF8", "--no-locale");
  return startServer(lab, "primary", ...settings);
}

/**
 * Starts a server whose commits also wait for the disk of a replica. It fails if the server does not confirm that.
 * @param {Lab} lab
 */
export async function startReplicatedPostgres(lab) {
  const primary = await startPostgres(lab, "synchronous_standby_names=*");
  run(lab, "pg_basebackup", "-d", primary.url, "-D", "replica", "--write-recovery-conf", "--checkpoint=fast");
  await startServer(lab, "replica");
  const query = "select sync_state, current_setting('synchronous_commit') from pg_stat_replication";
  await whenReady(async () => {
    const state = run(lab, "psql", "--no-psqlrc", "--tuples-only", "--no-align", "-d", primary.url, "-c", query);
    if (state !== "sync|on") throw new Error(`the replica is not synchronous: "${query}" returns "${state}"`);
  });
  return primary;
}
