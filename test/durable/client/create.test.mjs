// After a stream was created through one node, every other node finds it at once.
import assert from "node:assert/strict";
import test from "node:test";
import { fresh, json, nodes, readAll, streamURL } from "./cluster.mjs";

// A node closes a new connection that has no request after 5 s. On a busy machine, this process can be so late.
async function send(url, init) {
  const began = performance.now();
  try {
    return await fetch(url, init);
  } catch (error) {
    if (performance.now() - began < 5000 || !["UND_ERR_SOCKET", "ECONNRESET", "EPIPE"].includes(error.cause?.code))
      throw error;
    return fetch(url, init); // the assertions notice if the first request had an effect
  }
}

test("256 streams at once, created, appended to and read through different nodes", async () => {
  const on = (i, name) => streamURL(nodes[i % nodes.length], name);
  await Promise.all(
    Array.from({ length: 256 }, async (_, i) => {
      const name = fresh("create");
      // The client's own methods retry after some failures. With fetch, the test sees each response.
      const put = await send(on(i, name), { method: "PUT", headers: { "content-type": "application/json" } });
      assert.equal(put.status, 201);
      const post = await send(on(i + 1, name), {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: `{"n":${i}}`,
      });
      assert.equal(post.status, 204, await post.text());
      assert.deepEqual(await readAll(on(i + 2, name)), [{ n: i }]);
      await json(on(i, name)).append(`"second"`);
      assert.deepEqual(await readAll(on(i + 1, name)), [{ n: i }, "second"]);
    }),
  );
});

test("of many creations of one stream one is the first", async () => {
  for (let i = 0; i < 10; i++) {
    const name = fresh("race");
    const answers = await Promise.all(
      Array.from({ length: 24 }, (_, k) =>
        fetch(streamURL(nodes[k % nodes.length], name), {
          method: "PUT",
          headers: { "content-type": "application/json" },
        }),
      ),
    );
    const statuses = answers.map((r) => r.status).sort();
    assert.deepEqual(statuses, [...Array(23).fill(200), 201]);
  }
});
