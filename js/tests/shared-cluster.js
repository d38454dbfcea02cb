// A test file that imports this module has one cluster for all its tests.
import { after, before } from "node:test";
import { runlog } from "../index.js";
import { killHosts } from "./hosts.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
export let cluster;
/** @type {import("../index.js").Runlog} */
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
