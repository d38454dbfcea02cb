// The results of tools in the log, with each version of TanStack AI that npm installs for an adapter.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { adapters, tanStackAdapters } from "./adapters.js";
import { cluster, mock, play } from "./stage.js";

const invoke = adapters["TanStack AI"];
const callOf = (euros) => ({ name: "charge", args: { euros } });
const modelWith = (...calls) => mock.script({ turns: [{ calls }, { text: "Done." }] });
const asking = () => ({ input: { messages: [{ id: crypto.randomUUID(), role: "user", content: "Pay." }] } });
const resultsOf = ({ events }) => events.filter(({ type }) => type === "TOOL_CALL_RESULT");

for (const api of Object.keys(tanStackAdapters)) {
  describe(api, { concurrency: 3 }, () => {
    it("a denied call is not a failed one", async () => {
      const { url } = modelWith(callOf(1), callOf(2));
      const charge = () => Promise.reject(new Error("The card has expired."));
      const agent = (run) => invoke(run, { api, url, charge, needsApproval: true });
      const threadId = crypto.randomUUID();
      await play(agent, { threadId, ...asking() });
      const resume = (await Array.fromAsync(cluster.log.interrupts({ threadId }))).map(({ interruptId, toolCall }) => ({
        interruptId,
        status: "resolved",
        payload: { approved: JSON.parse(toolCall.arguments).euros === 1 },
      }));
      const resumed = await play(agent, { threadId, input: { resume } });
      const marks = resultsOf(resumed).map(({ metadata: { denied, failed } }) => ({ denied, failed }));
      assert.deepEqual(marks, [
        { denied: undefined, failed: true },
        { denied: true, failed: undefined },
      ]);
    });

    it("readers do not get a result that middleware rejects", async () => {
      const { url } = modelWith(callOf(1));
      const middleware = [{ onAfterToolCall: (context) => context.abort("The result has a card number.") }];
      const outcome = await play((run) => invoke(run, { api, url, charge: () => "4111" }, { middleware }), asking());
      assert.deepEqual(
        resultsOf(outcome).map(({ content }) => content),
        ['{"status":"withheld","detail":"The tool has finished, but its result is withheld."}'],
      );
    });

    it("a new host replays the results that middleware has seen", async () => {
      const { url, requests } = modelWith(callOf(1), callOf(2));
      const charged = [];
      const charge = ({ euros }) => (charged.push(euros), `Paid ${euros}`);
      const agent = (run) => invoke(run, { api, url, charge }, { middleware: [{ onAfterToolCall() {} }] });
      const { runId } = await play((run, stop) => agent(run).then(stop), asking());
      const outcome = await play(agent, { runId });
      assert.equal(outcome.status, "completed", outcome.error?.stack);
      assert.deepEqual(
        [resultsOf(outcome).map(({ content }) => content), charged, requests.length],
        [["Paid 1", "Paid 2"], [1, 2], 2],
      );
    });
  });
}
