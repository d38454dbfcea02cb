// The databases in which the guide's SQL runs.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { chownSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import pg from "pg";
import { kill, until } from "../../../js/tests/stage.js";
import { schema } from "../guide.js";

/** @typedef {{ name: string, query(sql: string, ...values: any[]): Promise<any[]>, stop(): unknown }} Database */

/** @returns {Database} */
export function openSQLite() {
  const db = new DatabaseSync(":memory:");
  db.exec(schema);
  return {
    name: "SQLite",
    query: async (sql, ...values) =>
      db.prepare(sql).all(Object.fromEntries(values.map((value, at) => [`$${at + 1}`, value]))),
    stop: () => db.close(),
  };
}

/**
 * Uses one connection, so statements take turns as in SQLite.
 * @returns {Promise<Database>}
 */
export async function startPostgres() {
  const bin = execFileSync(join(import.meta.dirname, "../../../scripts/postgres.sh"), { encoding: "utf8" }).trim();
  const dir = mkdtempSync("/tmp/runlog-postgres-"); // the path of its socket must be short
  const nobody = 65534;
  const uid = process.getuid?.() || nobody; // Postgres does not run as root
  chownSync(dir, uid, -1);
  execFileSync(join(bin, "initdb"), ["--no-sync", "--no-locale", "--auth=trust", "--username=postgres", dir], {
    uid,
    cwd: dir,
  });
  const server = spawn(join(bin, "postgres"), ["-F", "-D", dir, "-k", dir, "-h", ""], {
    uid,
    cwd: dir,
    stdio: "ignore",
  });
  process.once("exit", () => server.kill());
  const pool = new pg.Pool({ host: dir, user: "postgres", max: 1 });
  await until("Postgres", () => (assert.equal(server.exitCode, null), pool.query("SELECT 1").catch(() => false)));
  await pool.query(schema);
  return {
    name: "Postgres",
    query: async (sql, ...values) => (await pool.query(sql, values)).rows,
    async stop() {
      await pool.end();
      await kill(server, "SIGTERM");
      rmSync(dir, { recursive: true });
    },
  };
}
