// A test file that imports this module has one cluster for all its tests.
import { after, before } from "node:test";
import { runlog } from "@runlog/client";
import { killHosts } from "../../js/tests/hosts.js";
import { startCluster } from "../../js/tests/stage.js";

/** @type {import("../../js/tests/stage.js").Cluster} */
export let cluster;
/** @type {import("@runlog/client").Runlog} */
export let log;

const alive = setInterval(() => {}, 1000);
before(async () => {
  cluster = await startCluster();
  log = runlog(cluster.urls);
});
after(async () => {
  clearInterval(alive);
  await killHosts();
  await cluster.stop();
});
