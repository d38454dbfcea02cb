// The package of level 12 converts prompts for OpenAI Agents, and knows neither a document's URL nor a picture's id.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { unpackRelease } from "../../js/tests/releases.js";
import { cluster, mock, play } from "./stage.js";
import * as present from "@runlog/client/models";
import { libraries } from "./libraries.js";

const dir = mkdtempSync(join(tmpdir(), "runlog-released-"));
after(() => rmSync(dir, { recursive: true }));
unpackRelease(12, dir, "js");
const released = { ...(await import(join(dir, "js/index.js"))), ...(await import(join(dir, "js/models.js"))) };

const address = "https://files.example/a.pdf";
const content = [
  { type: "text", text: "Compare" },
  { type: "document", source: { type: "url", value: address, mimeType: "application/pdf" } },
  { type: "image", source: { type: "file", provider: "openai", value: "file-1" } },
];

for (const stream of [false, true]) {
  it(`an old host gets notes for files, and a new one continues its run, with stream: ${stream}`, async () => {
    const { url, requests } = mock.script({ turns: [{ text: "Answer-{n}" }] });
    const threadId = crypto.randomUUID();
    const asking = (id) => ({ threadId, input: { messages: [{ id, role: "user", content }] } });
    async function answer(run, { fetchFor, historyFor }) {
      const ask = await libraries["OpenAI Agents"]({ url, fetch: fetchFor(run), stream, charge: () => "" });
      await ask("Be brief.", (await historyFor(run, "openai-agents")).input);
    }
    const log = released.runlog(cluster.url);
    const leaving = new AbortController();
    const { runId, done } = await log.record(
      async (run) => {
        await answer(run, released);
        leaving.abort();
        await new Promise(() => {});
      },
      { ...asking("q1"), signal: leaving.signal },
    );
    await done;
    await log.close();
    assert.equal(
      requests[0].body.input.at(-1).content,
      `Compare\n[left out: document application/pdf ${address}]\n[left out: image]`,
    );

    const { status } = await play((run) => answer(run, present), { runId });
    assert.deepEqual([status, requests.length], ["completed", 1]);

    const next = await play((run, stop) => run.step("first", () => 1).then(stop), asking("q2"));
    await play((run) => run.step("first", () => 1).then(() => answer(run, present)), { runId: next.runId });
    assert.deepEqual(
      requests[1].body.input.at(-1).content.map((part) => part.text ?? part.file_url ?? part.file_id),
      ["Compare", address, "file-1"],
    );
  });
}

it("the released package for Python gets the files without asking for them", async () => {
  const { runId } = await play(async () => {}, {
    threadId: "python",
    input: { messages: [{ id: "q", role: "user", content }] },
  });
  const path = `/v1/threads/python/prompt?head=${runId}&format=responses&known=&attachmentMark=${"m".repeat(20)}`;
  const { messages } = await (await fetch(cluster.url + path, { headers: { "user-agent": "runlog-python" } })).json();
  assert.equal(messages[0].content[1].file_url, address);
});
