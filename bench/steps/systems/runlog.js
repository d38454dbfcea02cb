// Three nodes of runlog with default flags, and a host with the package of this checkout.
import { join } from "node:path";
import { runlog } from "../../../js/index.js";
import { freePort, request, whenReady } from "../lab.js";
/** @import { Answer, Job } from "../hosts/agent.js" */
/** @import { Lab } from "../lab.js" */

/**
 * A client does not know the leader at first. So its first address is that of the leader in one of three rounds.
 * @param {Lab} lab
 * @param {number} round
 */
export async function startNodes(lab, round) {
  const nodes = ["n1", "n2", "n3"].map((id) => ({
    id,
    raft: `127.0.0.1:${freePort()}`,
    http: `127.0.0.1:${freePort()}`,
  }));
  const members = nodes.map(({ id, raft, http }) => `${id}=${raft}@${http}`).join(",");
  const servers = nodes.map(({ id, raft, http }) =>
    lab.start(String(process.env.RUNLOG_BINARY), [
      "serve",
      "--id",
      id,
      "--data",
      id,
      "--raft",
      raft,
      "--http",
      http,
      "--bootstrap",
      members,
    ]),
  );
  for (const { http } of nodes) await whenReady(() => request(`http://${http}/readyz`));
  const { leader } = /** @type {{ leader: string }} */ (
    await (await request(`http://${nodes[0].http}/v1/cluster`)).json()
  );
  const first = nodes.findIndex(({ id }) => id === leader) + round;
  const urls = nodes.map((_, i) => `http://${nodes[(first + i) % nodes.length].http}`);
  return { servers, urls };
}

/**
 * @param {Lab} lab
 * @param {number} round
 * @param {"js" | "python"} language
 */
export async function startRunlog(lab, round, language) {
  const { servers, urls } = await startNodes(lab, round);
  const log = runlog(urls);
  /** @param {Job} job */
  const call = async (job) => /** @type {Answer} */ (await log.result((await log.ask(job)).runId));
  return {
    servers,
    host: language === "js" ? lab.startHost("runlog.js", ...urls) : startPython(lab, urls),
    call,
    log,
    urls,
  };
}

/**
 * @param {Lab} lab
 * @param {string[]} urls
 */
function startPython(lab, urls) {
  const env = { ...process.env, PYTHONPATH: join(import.meta.dirname, "../../../python/src") };
  return lab.start(String(process.env.PYTHON), [join(import.meta.dirname, "../hosts/runlog_host.py"), ...urls], {
    env,
  });
}
