// The receiver of a subscription to ready runs.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

/** The flag that lets a node send webhooks to a test. */
export const allowLoopback = "--webhook-allow=127.0.0.1/32";

/**
 * Makes the cluster wake an address for the runs of an agent. It does not repeat a wake that got a response.
 * @param {import("./stage.js").Cluster} cluster
 * @param {string} agent
 * @param {string} url
 */
export async function subscribe({ urls, fetch, root }, agent, url) {
  const body = JSON.stringify({ type: "webhook", webhook: { url }, ready: { agent }, lease_ttl_ms: 600_000 });
  const answer = await fetch(`${urls[0]}/v1/stream/__ds/subscriptions/${agent}`, {
    method: "PUT",
    body,
    headers: root ? { Authorization: `Bearer ${root}` } : {},
  });
  assert.equal(answer.status, 201, await answer.text());
}

/**
 * Gives the wakes of an agent to a function, until a test ends.
 * @param {import("node:test").TestContext} t
 * @param {import("./stage.js").Cluster} cluster
 * @param {string} agent
 * @param {(request: Request) => Promise<Response>} handler
 */
export async function receive(t, cluster, agent, handler) {
  const server = createServer(async (request, response) => {
    const headers = { "Webhook-Signature": String(request.headers["webhook-signature"]) };
    const answer = await handler(
      new Request("http://function.test/wake", { method: "POST", headers, body: await text(request) }),
    );
    response.writeHead(answer.status).end(await answer.text());
  }).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  await subscribe(
    cluster,
    agent,
    `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`,
  );
}
