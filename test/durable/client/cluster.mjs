// The cluster that main.go runs, and functions that tests use with it.
import { DurableStream, stream } from "@durable-streams/client";
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

export const nodes = process.env.RUNLOG_NODES.split(",");
export const balancer = process.env.RUNLOG_BALANCER;
const control = process.env.RUNLOG_CONTROL;

// streamURL returns the URL of a stream on a node or on the balancer.
export const streamURL = (base, name) => `${base}/v1/stream/${name}`;

export const fresh = (what) => `${what}-${randomUUID()}`;

async function ask(method, path) {
  const r = await fetch(control + path, { method });
  const text = await r.text();
  if (!r.ok) throw new Error(`${path}: ${text}`);
  return text;
}

export const leader = async () => Number(await ask("GET", "/leader"));
export const kill = (i) => ask("POST", `/kill/${i}`);
export const start = (i) => ask("POST", `/start/${i}`);

// json returns a handle of a JSON stream.
export const json = (url, options = {}) => new DurableStream({ url, contentType: "application/json", ...options });

// readAll returns the current messages of a stream. With live: false the published client would read only one
// response.
export const readAll = async (url) => (await stream({ url, json: true })).json();

// stubborn is a fetch that repeats requests without a response. The published producer does not retry after a
// broken connection. Its sequence numbers make the retry safe.
export async function stubborn(input, init) {
  for (;;) {
    try {
      const r = await fetch(input, init);
      if (r.status < 502) return r;
    } catch (e) {
      if (init?.signal?.aborted) throw e;
    }
    await sleep(50);
  }
}

// tail follows a JSON stream until it is closed, and returns its messages. The published client fails when the
// connection breaks. Then a new client continues from the last offset.
export function tail(url, live, options) {
  const seen = follow(url, live, options);
  seen.catch(() => {}); // the error is reported to whoever awaits seen, perhaps later
  return seen;
}

async function follow(url, live, { fetch: send = fetch } = {}) {
  const seen = [];
  let offset = "-1";
  for (let breaks = 0; ; breaks++) {
    try {
      const r = await stream({ url, live, offset, json: true, fetch: send });
      await new Promise((resolve, reject) => {
        r.subscribeJson((b) => {
          seen.push(...b.items);
          offset = b.offset;
          if (b.streamClosed) resolve();
        });
        // The client reads the end slightly before its subscriber gets it.
        r.closed
          .then(() => sleep(5000))
          .then(() => reject(new Error(`the tail of ${url} ended at ${offset}, before the stream did`)), reject);
      });
      return seen;
    } catch (e) {
      if (breaks > 500 || !/terminated|fetch failed|socket|ECONN/.test(`${e?.message} ${e?.cause?.message}`)) throw e;
      await sleep(20);
    }
  }
}
