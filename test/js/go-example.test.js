// The Go program of the tutorial, with a real kill.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, it } from "node:test";
import { kill, startCluster, until } from "../../js/tests/stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
/** @type {import("node:child_process").ChildProcess[]} */
const children = [];
before(async () => {
  cluster = await startCluster();
  execFileSync("go", ["build", "-o", cluster.dir, "../../examples/steps"], {
    cwd: import.meta.dirname,
    stdio: "inherit",
  });
});
after(async () => {
  await Promise.all(children.map((child) => kill(child)));
  await cluster.stop();
});

/**
 * @param {string} runId
 * @param {string} [below]
 * @returns {Promise<any>}
 */
const read = async (runId, below = "") =>
  (await fetch(`${cluster.urls[0]}/v1/runs/${runId}${below}?consistency=linearizable`)).json();

it("examples/steps continues its run after a kill, as in the tutorial", async () => {
  const start = () => {
    const child = spawn(join(cluster.dir, "steps"), ["order", ...cluster.urls], {
      stdio: ["ignore", "ignore", "pipe"],
    });
    children.push(child);
    const host = { child, output: "", closed: once(child, "close") };
    child.stderr.on("data", (text) => (host.output += text));
    return host;
  };
  const texts = async () =>
    ((await read("order", "/transcript")).messages ?? []).map((/** @type {any} */ { content }) => content);
  const dead = start();
  await until("the second answer", async () => (await texts()).length === 3);
  await kill(dead.child);
  const next = start();
  assert.deepEqual([(await next.closed)[0], next.output], [0, "model: attempt 2\n"]);
  assert.match(
    (await texts()).join("|"),
    /^This costs (\d+) euros\.\|(receipt \d+)\|You have paid \1 euros and got \2\. Your order will arrive in \d days\.$/,
  );
});
