// The host dies at each point of an order. The conversation must stay the same.
import { test } from "node:test";
import { crashTest } from "@runlog/client/testing";
import { agent } from "./agent.js";

test("an order survives each crash", async () => {
  await crashTest(() => agent, {
    status: "completed",
    input: { messages: [{ id: "1", role: "user", content: "A pizza, please." }] },
    answer: () => ({ approved: true }),
  });
});
