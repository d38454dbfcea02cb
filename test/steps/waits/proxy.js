// The thread of a Cutter. It forwards requests to a node. It knows a host by the prefix of its claims, and a write by
// its run.
import { once } from "node:events";
import { Agent, createServer, request } from "node:http";
import { buffer } from "node:stream/consumers";
import { parentPort, workerData as node } from "node:worker_threads";

const agent = new Agent({ keepAlive: true, timeout: 5000 });
/**
 * By their prefixes. `runs`: what the host has claimed.
 * @type {Map<string, { prefix: string, last: number, writes: Int32Array, runs: Set<string> }>}
 */
const lines = new Map();

/**
 * @param {import("node:http").IncomingMessage} asked
 * @param {import("node:http").ServerResponse} answer
 */
async function forward(asked, answer) {
  const { method, url = "", headers } = asked;
  // Hosts then send each append alone.
  if (url === "/v1/append")
    return void answer
      .writeHead(404, { "Content-Type": "application/problem+json", Connection: "close" })
      .end('{"type":"urn:runlog:problem:not_found","code":"not_found","status":404}');
  const body = await buffer(asked);
  const [, run, below] = /^\/v1\/runs\/([^/]+)\/(events|calls|wait|place)\b/.exec(url) ?? [];
  const isWrite = run && method !== "GET" && !(below === "wait" && "waitMs" in JSON.parse(String(body)));
  const line = isWrite ? [...lines.values()].find(({ runs }) => runs.has(decodeURIComponent(run))) : undefined;
  if (line && line.writes[0] === line.last) return;
  const isLast = line && Atomics.add(line.writes, 0, 1) + 1 === line.last;
  const claim = url?.split("?")[0] === "/v1/claims" ? JSON.parse(String(body)) : undefined;
  const claimer = lines.get(claim?.prefix);
  if (claimer) parentPort?.postMessage({ prefix: claimer.prefix, holder: claim.holder });

  const sent = request(node + url, { method, headers: { ...headers, "accept-encoding": "identity" }, agent }).end(body);
  if (isLast)
    return void sent
      .on("response", (lost) => lost.resume())
      .on("error", () => {})
      .on("close", () => parentPort?.postMessage({ prefix: line.prefix, cut: true }));
  answer.on("close", () => answer.writableEnded || sent.destroy());
  const [answered] = await once(
    sent.on("error", () => {}),
    "response",
  );
  const content = await buffer(answered);
  if (claimer) for (const { runId } of JSON.parse(String(content)).runs ?? []) claimer.runs.add(runId);
  answer
    .writeHead(answered.statusCode, { "Content-Type": answered.headers["content-type"] ?? "text/plain" })
    .end(content);
}

const server = createServer({ keepAliveTimeout: 0 }, (asked, answer) =>
  forward(asked, answer).catch(() => answer.destroy()),
);
parentPort?.on("message", (line) => lines.set(line.prefix, { ...line, runs: new Set() }));
server.listen(0, "127.0.0.1", () => parentPort?.postMessage(server.address()));
