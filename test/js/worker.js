// A Cloudflare Worker with one client for all its requests. workers.test.js bundles it.
import { runlog } from "@runlog/client";

const log = runlog("http://node.test", { leaseMs: 2000, takeoverMs: 600_000 });
const sleep = (/** @type {number} */ ms) => new Promise((done) => setTimeout(done, ms));

/**
 * The step of the first host takes `ms`.
 * @param {number} ms
 */
const agentFor = (ms) => (/** @type {import("@runlog/client").RecordContext} */ run) =>
  run.step("model", () => sleep(run.takenOver ? 0 : ms));

async function* greeting() {
  yield { type: "TEXT_MESSAGE_CHUNK", messageId: "m", role: "assistant", delta: "Hello" };
}

const handler = log.handler(
  async (run) => {
    for (const name of ["first", "second"]) await run.step(name, () => sleep(1000));
  },
  { agent: "worker", workMs: 1000, idleMs: 0 },
);

export default {
  /**
   * @param {Request} request
   * @param {unknown} _
   * @param {{ waitUntil(work: Promise<unknown>): void }} context
   */
  async fetch(request, _, context) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/ready") return new Response();
    if (pathname === "/wake") return handler(request);
    if (pathname === "/events") return Response.json(await (await log.record(greeting, { runId: "events" })).done);
    const run = await log.record(agentFor(Number(searchParams.get("ms"))), {
      runId: pathname.slice(1),
      waitMs: 600_000,
    });
    if (!searchParams.has("forget")) context.waitUntil(run.done);
    return new Response();
  },
};
