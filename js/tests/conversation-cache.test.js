// The limits of what a client keeps of threads.
import assert from "node:assert/strict";
import { it } from "node:test";
import { conversationCacheOf } from "../src/cluster/conversation-cache.js";

/** Returns the copies of a client whose node has one attachment. */
function newCopies() {
  const name = "0".repeat(32);
  const node = { requests: 0, json: async () => (node.requests++, { attachments: { [name]: "file" } }) };
  const copies = conversationCacheOf(/** @type {any} */ (node));
  const fill = (/** @type {string} */ threadId, /** @type {number} */ megabytes) =>
    copies.of(threadId).addAttachment(crypto.randomUUID(), "A".repeat(megabytes << 20));
  return { copies, node, fill, marked: copies.query.split("=")[1] + name };
}

it("the copy of an endless thread begins again, and then leaves room for other threads", async () => {
  const { copies, node, fill, marked } = newCopies();
  const requestsAfter = async (/** @type {string} */ threadId) => (
    assert.equal(await copies.of(threadId).withAttachments(marked), "file"),
    node.requests
  );
  await requestsAfter("endless");
  fill("endless", 255);
  assert.equal(await requestsAfter("endless"), 1);
  fill("endless", 1);
  assert.deepEqual(
    [await requestsAfter("endless"), await requestsAfter("other"), await requestsAfter("endless")],
    [2, 3, 3],
  );
  fill("endless", 32);
  assert.deepEqual([await requestsAfter("other"), await requestsAfter("endless")], [3, 4]);
});

it("an open stream of connect keeps no copy above the limit", async () => {
  const { copies, node, fill, marked } = newCopies();
  const { readable, writable } = copies.attachmentsTransform("endless", undefined);
  const reader = readable.getReader();
  const writer = writable.getWriter();
  for (const requests of [1, 2]) {
    void writer.write(new TextEncoder().encode(`${marked}\n`));
    assert.deepEqual([new TextDecoder().decode((await reader.read()).value), node.requests], ["file\n", requests]);
    fill("endless", 256);
  }
});
