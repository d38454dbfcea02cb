// A node that is not up to date ends the streams of its readers. The nodes are mocks.
import assert from "node:assert/strict";
import { it } from "node:test";
import { tail } from "../src/cluster/tail.js";
import { checkedNodes } from "./level-checked.js";

it("moves all tails that end together to the next node", async () => {
  /** @type {string[]} */
  const asked = [];
  const nodes = checkedNodes(["http://a.test", "http://b.test", "http://c.test"], {
    async fetch(url) {
      const body = asked.push(new URL(String(url)).host[0]) > 3 ? 'id: 0\ndata: {"type":"RUN_FINISHED"}\n\n' : "";
      return new Response(body, { headers: { "Content-Type": "text/event-stream" } });
    },
  });
  await Promise.all(
    ["1", "2", "3"].map(async (runId) => {
      for await (const { offset } of tail(nodes, runId, {})) assert.equal(offset, 0);
    }),
  );
  assert.equal(asked.join(""), "aaabbb");
});
