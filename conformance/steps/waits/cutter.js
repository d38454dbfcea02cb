// A proxy that stops a host at any point, also inside the package, where a program has no gate.
import { once } from "node:events";
import { Agent, createServer, request } from "node:http";
import { buffer } from "node:stream/consumers";

/**
 * @typedef {object} Line the connection of one scenario's host
 * @property {number} writes how many have reached the cluster
 * @property {number} last the answer to this write gets lost, and no later write arrives
 * @property {() => void} onCut
 * @property {string} [holder] of the host
 * @property {Set<string>} runs that the host has claimed
 */

/** Cutter forwards requests to a node. It knows a host by the prefix of its claims, and a write by its run. */
export class Cutter {
  #node;
  #agent = new Agent({ keepAlive: true, timeout: 5000 });
  #server = createServer({ keepAliveTimeout: 0 }, (asked, answer) => this.#forward(asked, answer).catch(() => answer.destroy()));
  /** By their prefixes. @type {Map<string, Line>} */
  #lines = new Map();
  url = "";

  /** @param {string} node */
  constructor(node) {
    this.#node = node;
  }

  /** @param {string} node its address */
  static async start(node) {
    const cutter = new Cutter(node);
    await once(cutter.#server.listen(0, "127.0.0.1"), "listening");
    cutter.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (cutter.#server.address()).port}`;
    return cutter;
  }

  /** @param {string} prefix @param {number} last @param {() => void} onCut */
  connect(prefix, last, onCut) {
    /** @type {Line} */
    const line = { writes: 0, last, onCut, runs: new Set() };
    this.#lines.set(prefix, line);
    return line;
  }

  stop() {
    this.#server.close().closeAllConnections();
    this.#agent.destroy();
  }

  /** @param {import("node:http").IncomingMessage} asked @param {import("node:http").ServerResponse} answer */
  async #forward(asked, answer) {
    const { method, url = "", headers } = asked;
    // Hosts then send each append alone, as they do to an old node.
    if (url === "/v1/append") return void answer.writeHead(404, { "Content-Type": "application/problem+json", Connection: "close" }).end('{"code":"not_found","status":404}');
    const body = await buffer(asked);
    const [, run, below] = /^\/v1\/runs\/([^/]+)\/(events|calls|wait|place)\b/.exec(url) ?? [];
    const isWrite = run && method !== "GET" && !(below === "wait" && "waitMs" in JSON.parse(String(body)));
    const line = isWrite ? [...this.#lines.values()].find(({ runs }) => runs.has(decodeURIComponent(run))) : undefined;
    if (line && line.writes === line.last) return;
    const isLast = line && ++line.writes === line.last;
    const claim = url === "/v1/claims" ? JSON.parse(String(body)) : undefined;
    const claimer = this.#lines.get(claim?.prefix);
    if (claimer) claimer.holder = claim.holder;

    const sent = request(this.#node + url, { method, headers: { ...headers, "accept-encoding": "identity" }, agent: this.#agent }).end(body);
    if (isLast) return void sent.on("response", (lost) => lost.resume()).on("error", () => {}).on("close", line.onCut);
    answer.on("close", () => answer.writableEnded || sent.destroy());
    const [answered] = await once(sent.on("error", () => {}), "response");
    const content = await buffer(answered);
    if (claimer) for (const { runId } of JSON.parse(String(content)).runs ?? []) claimer.runs.add(runId);
    answer.writeHead(answered.statusCode, { "Content-Type": answered.headers["content-type"] ?? "text/plain" }).end(content);
  }
}
