// The packages tell a node their level, so that it need not guess their version.
import assert from "node:assert/strict";
import { it } from "node:test";
import { runlog } from "../index.js";
import { packageLevel } from "../src/cluster/levels.js";
import { startCluster, until } from "./stage.js";

it("the package sends its level, and a web page on another origin needs no header for it", async (t) => {
  const cluster = await startCluster({ single: true });
  t.after(() => cluster.stop());
  await until(
    "the level of the package",
    async () => (await (await fetch(`${cluster.urls[0]}/v1/cluster`)).json()).level === packageLevel,
  );
  /** @type {Request[]} */
  const sent = [];
  const log = runlog(cluster.urls, {
    fetch(url, init) {
      sent.push(new Request(url, init));
      return fetch(url, init);
    },
  });
  const { runId } = await log.ask({});
  assert.equal(sent[0].headers.get("Runlog-Client-Level"), String(packageLevel));

  Reflect.set(globalThis, "location", new URL("https://app.example"));
  t.after(() => Reflect.deleteProperty(globalThis, "location"));
  sent.length = 0;
  await log.run(runId);
  assert.equal(new URL(sent[0].url).searchParams.get("clientLevel"), String(packageLevel));
  assert.deepEqual([...sent[0].headers], []);
});
