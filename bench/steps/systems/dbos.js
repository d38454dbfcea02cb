// One PostgreSQL server that syncs each commit and has no replica, and a host with DBOS.
import { randomUUID } from "node:crypto";
import { freePort, request, whenReady } from "../lab.js";
import { startPostgres } from "./postgres.js";
/** @import { Answer, Job } from "../hosts/agent.js" */
/** @import { Lab } from "../lab.js" */

/** @param {Lab} lab */
export async function startDbos(lab) {
  const { server, url } = await startPostgres(lab);
  const port = String(freePort());
  const host = lab.startHost("dbos.js", port, url);
  /** @param {Job} job */
  const call = async (job) =>
    /** @type {Answer} */ (await (await request(`http://127.0.0.1:${port}/${randomUUID()}`, job)).json());
  await whenReady(() => call({ steps: 1 }));
  return { servers: [server], host, call };
}
