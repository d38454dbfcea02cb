// The host dies at each point of a booking. The room must be booked once, and the conversation must stay the same.
import { test } from "node:test";
import { crashTest } from "@runlog/client/testing";
import { agentOf } from "./agent.js";
import { modelOf } from "./scripted.js";
import { tools } from "./tools.js";

// A crash test needs a model that always says the same.
const model = modelOf((prompt) =>
  prompt.at(-1)?.role === "tool"
    ? { text: "Booked." }
    : { text: "Sure.", toolName: "book", input: { hotel: "Old Mill" } },
);

test("a booking survives each crash", async () => {
  await crashTest(
    (effect) =>
      agentOf(model, {
        ...tools,
        book: {
          ...tools.book,
          async execute({ hotel }, { step }) {
            effect("book", step?.key);
            return { hotel, confirmation: "ABC123" };
          },
        },
      }),
    {
      status: "completed",
      input: { messages: [{ id: "1", role: "user", content: "Book the Old Mill." }] },
      answer: () => ({ approved: true }),
    },
  );
});
