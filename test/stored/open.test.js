// Today's binary opens all that each release has stored, and responds as that release did.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, rmSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { packageLevel } from "../../js/src/cluster/level-check.js";
import { until } from "../../js/tests/stage.js";
import { checkKeys, checkLast, checkSearch, checkStepRecord, claimOpenRuns, sendRepeatable } from "./content.js";
import { compareResponses } from "./responses.js";
import { firstWithArchive, isNarrow, lastLevel, levels, open, unpack } from "./stored-data.js";

/** @typedef {import("./nodes.js").Node} Node */

/**
 * Checks all data. That changes some runs.
 * @param {Node} node
 * @param {import("./stored-data.js").Expected} expected
 * @param {number} level
 */
async function checkAll(node, expected, level) {
  await compareResponses(node, expected.responses, level);
  await checkStepRecord(node);
  await checkSearch(node);
  if (expected.keys) await checkKeys(node, expected.keys);
  assert.deepEqual(await sendRepeatable(node), expected.repeatable);
  await claimOpenRuns(node);
}

test("the files have at most 10 MB together", () => {
  const dir = join(import.meta.dirname, "data");
  assert.ok(readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0) <= 10e6);
});

for (const level of levels) {
  test(`level ${level}: the data directory`, async (t) => {
    const { node, expected } = await open(t, level, "directory");
    await checkLast(node);
    await checkAll(node, expected, level);
    await node.stop("SIGTERM");
    await node.run("verify", node.data);
  });

  if (isNarrow && level !== firstWithArchive && level !== lastLevel) continue;
  for (const source of /** @type {const} */ (["log", "backup", "archive"])) {
    if (source === "archive" && level < firstWithArchive) continue;
    test(`level ${level}: the ${source}`, async (t) => {
      const { node, expected } = await open(t, level, source);
      await checkAll(node, expected, level);
    });
  }
}

for (const level of levels.filter((level) => level < firstWithArchive))
  test(`level ${level}: runs move to a new archive, and outlast the node's state`, async (t) => {
    const { node, expected } = await open(t, level, "directory");
    await node.archiveEndedRuns();
    await compareResponses(node, expected.responses, level);
    await node.stop("SIGTERM");
    await node.run("verify", node.data);
    rmSync(join(node.data, "state"), { recursive: true });
    await node.start();
    await compareResponses(node, expected.responses, level);
  });

/**
 * The members of a cluster must keep their Raft addresses. So the stored clusters have loopback addresses of their
 * own. The test that listens on the address 254 may use them, and other tests wait for it.
 * @param {import("node:test").TestContext} t
 * @param {number} level
 */
async function unpackCluster(t, level) {
  const port = 9537;
  const lock = createServer();
  await until("the addresses of the stored cluster", () =>
    once(lock.listen(port, "127.44.37.254"), "listening").catch(() => undefined),
  );
  try {
    const addresses = [1, 2, 3].map((i) => `127.44.37.${i}:${port}`);
    return await unpack(t, `${level}-three-nodes`, addresses);
  } finally {
    t.after(() => lock.close()); // after the nodes have stopped
  }
}

for (const level of isNarrow ? [7] : [7, 17]) {
  test(`level ${level}: three nodes, of which one is behind`, async (t) => {
    const { nodes, expected } = await unpackCluster(t, level);
    await Promise.all(nodes.map((node) => node.start()));
    for (const node of nodes) {
      await node.reachLevel(packageLevel);
      await checkLast(node);
      await compareResponses(node, expected.responses, level);
    }
    await checkAll(nodes[2], expected, level);
  });

  test(`level ${level}: three nodes, of which one stays down`, async (t) => {
    const { nodes, expected } = await unpackCluster(t, level);
    const [first, down, behind] = nodes;
    await Promise.all([first.start(), behind.start()]);
    await behind.reachLevel(lastLevel);
    await checkLast(behind);
    await checkAll(behind, expected, level);
    assert.equal((await first.get("/v1/cluster")).level, lastLevel);

    await down.start();
    await down.reachLevel(packageLevel);
    await checkLast(down);
  });
}
