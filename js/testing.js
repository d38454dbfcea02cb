// runlog for tests in Node.js: a cluster whose time can be skipped, and the crash test. testing.d.ts describes these
// names.
export { testCluster } from "./src/testing/test-cluster.js";
export { crashTest } from "./src/testing/crash-test.js";
