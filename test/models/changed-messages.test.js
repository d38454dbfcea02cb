// `historyFor` and `invoke` read the log, so they must not ignore a change of `run.messages` in silence.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { runlog } from "@runlog/client";
import { historyFor } from "@runlog/client/models";
import { adapters } from "./adapters.js";
import { cluster, mock } from "./stage.js";

const note = { id: "note", role: "user", content: "Be brief." };
const changes = {
  "a changed text": (run) => (run.messages[0].content = "****"),
  "a changed part": (run) => (run.messages[1].content[0].text = "****"),
  "a removed part": (run) => run.messages[1].content.pop(),
  "a removed message": (run) => run.messages.shift(),
  "a shorter list": (run) => (run.messages = run.messages.slice(1)),
};
const harmless = {
  "a message at the end": (run) => run.messages.push(note),
  "a message at the start": (run) => run.messages.unshift(note),
  "another order": (run) => run.messages.reverse(),
  "an equal list": (run) => (run.messages = structuredClone(run.messages)),
};

/** Serves one run, and returns its outcome. */
async function outcomeOf(agent) {
  const name = crypto.randomUUID();
  const log = runlog(cluster.url);
  const { promise, resolve: onEnd } = Promise.withResolvers();
  void log.serve(agent, { agent: name, onEnd });
  const messages = [
    { id: "u1", role: "user", content: "My card is 4000." },
    { id: "u2", role: "user", content: [{ type: "text", text: "Is 4000 valid?" }] },
  ];
  await log.ask({ messages }, { agent: name, threadId: name });
  return promise.finally(() => log.close());
}

const readers = { historyFor: (run) => historyFor(run, "mastra"), ...adapters };
const setup = () => ({ api: "openai", charge: assert.fail, ...mock.script() });

for (const [name, read] of Object.entries(readers)) {
  describe(name, { concurrency: 4 }, () => {
    for (const [what, change] of Object.entries(changes)) {
      it(`throws for ${what}`, async () => {
        const model = setup();
        const { status, error } = await outcomeOf((run) => (change(run), read(run, model)));
        assert.deepEqual([status, model.requests], ["failed", []]);
        assert.match(error.message, /run\.messages was changed or removed/);
      });
    }
    for (const [what, change] of Object.entries(harmless)) {
      it(`accepts ${what}`, async () => {
        assert.equal((await outcomeOf((run) => (change(run), read(run, setup())))).status, "completed");
      });
    }
    if (!(name in adapters)) return;
    it("takes the changed messages from the program", async () => {
      const model = setup();
      await outcomeOf((run) => {
        changes["a changed text"](run);
        return read(run, model, { messages: run.messages.slice(0, 1) });
      });
      assert.deepEqual(model.requests[0].body.messages, [{ role: "user", content: "****" }]);
    });
  });
}
