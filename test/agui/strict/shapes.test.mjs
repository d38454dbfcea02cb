// Compares the strict grammar with the published client. What a strict run stores must never make a reader
// fail, no matter which form the fields of an event had. What the client can read must be accepted and stored
// unchanged.
import assert from "node:assert/strict";
import test from "node:test";
import { read, strict } from "./client.mjs";
import { around, shapes } from "./shapes.mjs";

// Hosts may omit ids that their run knows already.
const unidentified =
  /^RUN_(STARTED|FINISHED)\.(input\.)?(threadId|runId|messages) (absent|null)$|^RUN_STARTED\.input \{/;

test("every field of every event in every form", async (t) => {
  const cases = shapes().map((c) => ({ name: c.name, events: around(c.event) }));
  const stored = strict(cases.map((c) => c.events));
  const wrong = [];
  let refused = 0;
  let mended = 0;
  for (const [i, { name, events }] of cases.entries()) {
    const fault = await read(events);
    if (stored[i].refused !== undefined) {
      refused++;
      // Ids that are empty or name another run are rejected on purpose.
      if (fault === null && !/ is empty$| must carry | has no id$| is not this run's/.test(stored[i].refused))
        wrong.push(`${name}: refused, but the client reads it: ${stored[i].refused}`);
    } else if (JSON.stringify(stored[i].events) !== JSON.stringify(events)) {
      mended++;
      if (fault === null) wrong.push(`${name}: changed, but the client reads it as it is`);
      const still = await read(stored[i].events);
      if (still !== null && !unidentified.test(name))
        wrong.push(`${name}: changed, and still ends the client: ${still}`);
    } else if (fault !== null && !unidentified.test(name))
      wrong.push(`${name}: accepted, and ends the client: ${fault}`);
  }
  assert.equal(wrong.length, 0, `${wrong.length} of ${cases.length}:\n${wrong.slice(0, 60).join("\n")}`);
  t.diagnostic(`${cases.length} events: ${refused} refused, ${mended} put right`);
});
