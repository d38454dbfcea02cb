import { DatabaseSync } from "node:sqlite";

export const db = new DatabaseSync("chat.db");
db.exec("PRAGMA busy_timeout = 10000");

/** Runs a statement with the parameters $1, $2 and so on, and returns its rows. */
export async function query(sql: string, ...values: Array<string | number | null>) {
  return db.prepare(sql).all(Object.fromEntries(values.map((value, at) => [`$${at + 1}`, value])));
}
