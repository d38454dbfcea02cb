// Runs the published conformance suite with vitest. CONFORMANCE_TEST_URL is the server's URL.
import { runConformanceTests } from "@durable-streams/server-conformance-tests";
import { configureGlobal } from "fast-check";
import { seedOffset } from "../../js/tests/stage.js";

// The property tests of the suite get the same cases each time. RUNLOG_SEED_OFFSET selects other ones.
configureGlobal({ seed: seedOffset + 1 });

// fetch reuses connections, and the load balancer distributes only connections. With a new connection for each
// request, every node gets a part of every test.
if (process.env.CONFORMANCE_CONNECT_ANEW) {
  const fetch = globalThis.fetch;
  globalThis.fetch = (input, init = {}) => {
    const headers = new Headers(init.headers ?? (input instanceof Request ? input.headers : undefined));
    headers.set("connection", "close");
    return fetch(input, { ...init, headers });
  };
}

runConformanceTests({
  baseUrl: process.env.CONFORMANCE_TEST_URL,
  longPollTimeoutMs: 20_000,
  subscriptions: Boolean(process.env.CONFORMANCE_SUBSCRIPTIONS),
});
