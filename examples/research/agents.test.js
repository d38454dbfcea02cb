// The hosts die at each point of the researcher and of a scout. The recommendation must stay the same.
import { test } from "node:test";
import { crashTest } from "@runlog/client/testing";
import { researcher, scout } from "./agents.js";
import { researcherModel, scoutModel, scripted } from "./models.js";

test("the research survives each crash", async (t) => {
  // A crash test needs models that always say the same.
  t.mock.method(scoutModel, "doStream", scripted((_, [city]) => `${city} is cheap.`).doStream);
  t.mock.method(
    researcherModel,
    "doStream",
    scripted((instructions) => `${instructions.split("\n").at(-1)} Go.`).doStream,
  );
  await crashTest(() => (run) => researcher(run, ["Oslo"]), {
    status: "completed",
    input: { messages: [{ id: "1", role: "user", content: "Where shall we meet?" }] },
    agents: { scout },
  });
});
