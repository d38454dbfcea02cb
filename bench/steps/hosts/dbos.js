// node dbos.js PORT DATABASE_URL
// DBOS is a library, so the host gets its requests itself. Their path is the id of the workflow.
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { DBOS } from "@dbos-inc/dbos-sdk";
import { agent } from "./agent.js";
/** @import { Job } from "./agent.js" */

const [port, systemDatabaseUrl] = process.argv.slice(2);
const workflow = DBOS.registerWorkflow(
  (/** @type {Job} */ job) => agent(job, (name, fn) => DBOS.runStep(fn, { name })),
  { name: "agent" },
);
DBOS.setConfig({ name: "bench", systemDatabaseUrl, logLevel: "warn" });
await DBOS.launch();

createServer(async (request, response) => {
  const job = /** @type {Job} */ (await json(request));
  response.end(JSON.stringify(await DBOS.withNextWorkflowID(String(request.url), () => workflow(job))));
}).listen(Number(port), "127.0.0.1");
