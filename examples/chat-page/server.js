// Serves the page, passes its requests to the nodes, and executes the runs that pages create.
import { readFile } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import { isIP } from "node:net";
import { pipeline } from "node:stream/promises";
import { runlog } from "@runlog/client";
import { agent } from "./agent.js";

const nodes = (process.env.RUNLOG ?? "http://127.0.0.1:4437,http://127.0.0.1:4438,http://127.0.0.1:4439").split(",");
const log = runlog(nodes, {
  tenant: "chat-page",
  access: process.env.RUNLOG_KEY,
  leaseMs: 3000,
  onRetry: (error) => console.warn(error.message),
});
const files = { "/": ["index.html", "text/html"], "/page.js": ["page.js", "text/javascript"] };

let problem; // why this process cannot execute runs

/**
 * Gives a page a credential for one conversation, valid for an hour. Check here whether the user may see the
 * conversation. The nodes check tickets only if they have access control.
 */
async function ticket(thread, response) {
  try {
    if (problem) throw problem;
    // The page reaches only the hosts without an agent name. In an application, the key of the limit is the user's id.
    response.end(
      await log.ticket([
        { may: ["read", "create"], thread, runs: { agent: "", onBusy: "enqueue", limit: { key: thread, max: 1 } } },
      ]),
    );
  } catch (error) {
    response.writeHead(403).end(error.message);
  }
}

/**
 * Sends a request of the page to one node after another. With its headers, the node can refuse the requests of other
 * websites.
 */
async function pass(request, response) {
  const { url, method, headers } = request;
  const body = Buffer.concat(await request.toArray());
  for (const node of nodes) {
    const { protocol, hostname } = new URL(node);
    const servername = isIP(hostname) ? "" : hostname; // of the node's certificate, not of this server
    const answer = await new Promise((done) => {
      const passed = (protocol === "https:" ? https : http)
        .request(node + url, { method, headers, servername }, done)
        .on("error", () => done(null));
      response.on("close", () => passed.destroy());
      passed.end(body);
    });
    if (answer && answer.statusCode < 500)
      return pipeline(answer, response.writeHead(answer.statusCode, answer.headers));
  }
  response.writeHead(502).end("no node answers: start a cluster with `runlog dev`");
}

const server = http.createServer(async (request, response) => {
  const [path, query] = request.url.split("?");
  if (path.startsWith("/v1/")) return pass(request, response).catch(() => response.destroy());
  if (path === "/ticket") return ticket(new URLSearchParams(query).get("thread"), response);
  if (!files[path]) return response.writeHead(404).end();
  const [name, type] = files[path];
  response.setHeader("Content-Type", type).end(await readFile(new URL(name, import.meta.url)));
});
server.listen(process.env.PORT ?? 3000, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));

// Other processes with the same agent can serve, too. If one dies, another one finishes its replies.
// It calls the agent from its start, which is safe for these tools.
const onEnd = ({ runId, status, error }) => console.log(runId, status, error ?? "");
log.serve(agent, { onTakeover: "replay", onEnd }).catch((error) => {
  console.error(error.message);
  problem = error;
});

// A deploy lets the replies in progress finish. Queued messages wait for the next host.
process.on("SIGTERM", () => log.drain().then(() => process.exit()));
