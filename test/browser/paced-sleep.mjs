// Each process of an example loads this file first. It replaces the pauses of the agent: see pace.mjs. It also makes
// the leases longer.
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import timers from "node:timers/promises";

const wordMs = 50;
const toolMs = 4000;
const { setTimeout: sleep } = timers;

/** @returns {import("./pace.mjs").Hold} */
const hold = () => JSON.parse(readFileSync(String(process.env.PACE_FILE), "utf8"));

let said = { id: "", words: 0 };

function maySpeak() {
  const { id, words = Infinity } = hold();
  if (said.id !== id) said = { id, words: 0 };
  return said.words++ < words;
}

timers.setTimeout = /** @type {typeof sleep} */ (
  async (ms, value, options) => {
    if (ms !== wordMs && ms !== toolMs) return sleep(ms, value, options);
    while (ms === wordMs ? !maySpeak() : hold().tools) await sleep(20, undefined, options);
    return sleep(1, value, options);
  }
);
syncBuiltinESMExports();

// Browsers and bundlers keep the machine busy. With the lease of the examples, a healthy host could lose its run.
const { fetch } = globalThis;
globalThis.fetch = (url, init) =>
  fetch(
    url,
    typeof init?.body === "string" ? { ...init, body: init.body.replace('"leaseMs":3000', '"leaseMs":8000') } : init,
  );
