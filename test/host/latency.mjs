// @ts-check
// Measures how much longer a prompt takes on `runlog host` than on the published server, both with the scripted agent:
//   node latency.mjs [PROMPTS]
import { spawn } from "node:child_process";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, ask } from "./client.mjs";
import { Stage, freePort, until } from "./stage.mjs";

const prompts = Number(process.argv[2] ?? 200);

/**
 * Sends prompts one after the other. It returns their times, sorted.
 * @param {string} url
 * @param {string} agent
 */
async function measure(url, agent) {
  const client = await Client.connect(url, { agent });
  const session = await client.session();
  const times = [];
  for (let i = -10; i < prompts; i++) {
    const began = performance.now();
    await ask(session, "say hello; say again");
    if (i >= 0) times.push(performance.now() - began);
  }
  await client.sdk.dispose();
  return times.sort((a, b) => a - b);
}

const stage = await new Stage().start();
const host = await stage.host();
// The published server searches the PATH for the agents that it knows.
const bin = join(stage.dir, "bin");
mkdirSync(bin);
writeFileSync(
  join(bin, "opencode"),
  `#!/bin/sh\n[ "$1" = --version ] && exec echo 1.0.0\nexec ${host.options.command[0]}\n`,
);
chmodSync(join(bin, "opencode"), 0o755);
const port = await freePort();
const published = spawn(
  join(import.meta.dirname, `node_modules/@sandbox-agent/cli-${process.platform}-${process.arch}/bin/sandbox-agent`),
  ["server", "--no-token", "--no-telemetry", "--port", String(port)],
  {
    stdio: "ignore",
    env: {
      ...process.env,
      HOME: stage.dir,
      PATH: `${bin}:${process.env.PATH}`,
      SANDBOX_AGENT_REQUIRE_PREINSTALL: "1",
      SCRIPTED_AGENT_DIR: stage.dir,
    },
  },
);
const url = `http://127.0.0.1:${port}`;
await until("the published server", () =>
  fetch(url + "/v1/health").then(
    (r) => r.ok,
    () => false,
  ),
);
for (let round = 0; round < 3; round++) {
  for (const [name, at, agent] of [
    ["published", url, "opencode"],
    ["runlog host", host.url, "mock"],
  ]) {
    const times = await measure(at, agent);
    const at_ = (/** @type {number} */ q) => times[Math.floor(q * (times.length - 1))].toFixed(1);
    console.log(`${name.padEnd(12)} median ${at_(0.5)} ms, 90 % within ${at_(0.9)} ms`);
  }
  await sleep(100);
}
published.kill();
await stage.stop();
