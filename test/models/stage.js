// A node and a scripted model for the tests of one file.
import assert from "node:assert/strict";
import { after } from "node:test";
import { runlog } from "@runlog/client";
import { testCluster } from "@runlog/client/testing";
import { provideBinary } from "../../js/tests/stage.js";
import { foreignHosts, originalFetch as fetch } from "./loopback-only.js";
import { startMock } from "./mock.js";

provideBinary();
export const [cluster, mock] = await Promise.all([testCluster(), startMock()]);
after(async () => {
  mock.stop();
  await cluster.stop();
  assert.deepEqual(foreignHosts, []);
});

const read = async (path) => (await fetch(`${cluster.url}/v1/runs/${path}`)).json();
export const recordsOf = async (runId) => (await read(`${runId}/records`)).records.map(({ event }) => event.event);

/**
 * Runs an agent on a new host. With the `runId` of a run that was given up, it takes that over. `stop` gives the run
 * up.
 */
export async function play(agent, options) {
  const log = runlog(cluster.url, { fetch });
  const controller = new AbortController();
  const stop = () => (controller.abort(), new Promise(() => {}));
  const { runId, done } = await log.record((run) => agent(run, stop), {
    signal: controller.signal,
    waitMs: 30_000,
    ...options,
  });
  const outcome = await done;
  await log.close();
  const [{ messages }, { events }, records] = await Promise.all([
    read(`${runId}/transcript`),
    read(`${runId}/events?limit=1000`),
    recordsOf(runId),
  ]);
  return { ...outcome, runId, messages, events: events.map(({ event }) => event), records };
}

/** Returns a transcript as lines. */
export const said = ({ messages }) =>
  messages.flatMap(({ role, content, toolCalls = [] }) => [
    ...(content ? [`${role}: ${content}`] : []),
    ...toolCalls.map((call) => `call: ${call.function.name}${call.function.arguments}`),
  ]);
