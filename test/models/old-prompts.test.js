// In runs from before level 13, a prompt for the Responses API has notes instead of a document's URL and a picture's id.
import assert from "node:assert/strict";
import { it } from "node:test";
import { oldThreads, restoreThread } from "../../js/tests/old-runs.js";
import { cluster, mock, play } from "./stage.js";
import { fetchFor, historyFor } from "@runlog/client/models";

const address = "https://files.example/a.pdf";
const content = [
  { type: "text", text: "Compare" },
  { type: "document", source: { type: "url", value: address, mimeType: "application/pdf" } },
  { type: "image", source: { type: "file", provider: "openai", value: "file-1" } },
];

for (const stream of [false, true]) {
  it(`an old run keeps its notes for files, and a new run gets the files, with stream: ${stream}`, async () => {
    const { url, requests } = mock.script({ turns: [{ text: "Answer-{n}" }] });
    async function answer(run) {
      const { input } = await historyFor(run, "responses");
      // The name of the step depends on the address, so that is the one of the old run.
      const send = fetchFor(run, { fetch: (_, init) => fetch(`${url}/responses`, init) });
      const body = JSON.stringify({ model: "m", input, stream });
      await (await send("http://provider.invalid/v1/responses", { method: "POST", body })).text();
      return input;
    }
    const old = oldThreads("old-prompts")[`stream: ${stream}`];
    const { status, result } = await play(answer, { runId: await restoreThread({ urls: [cluster.url] }, old) });
    assert.deepEqual([status, result, requests.length], ["completed", old.seen.input, 0]);
    assert.equal(result.at(-1).content, `Compare\n[left out: document application/pdf ${address}]\n[left out: image]`);

    const next = await play((run, stop) => run.step("first", () => 1).then(stop), {
      threadId: old.threadId,
      input: { messages: [{ id: "q2", role: "user", content }] },
    });
    await play((run) => run.step("first", () => 1).then(() => answer(run)), { runId: next.runId });
    assert.deepEqual(
      requests[0].body.input.at(-1).content.map((part) => part.text ?? part.file_url ?? part.file_id),
      ["Compare", address, "file-1"],
    );
  });
}
