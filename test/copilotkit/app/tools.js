import { z } from "zod";

const inputSchema = z.object({});

/** Tells the test of an effect. */
function done(effect) {
  process.send({ effect });
  return effect;
}

export const tools = {
  book: { inputSchema, execute: () => done("booked") },
  refund: { inputSchema, needsApproval: true, execute: () => done("refunded") },
  addTea: {
    inputSchema,
    execute(_, { step }) {
      step.emit({ type: "STATE_DELTA", delta: [{ op: "add", path: "/items/-", value: "tea" }] });
      return "added";
    },
  },
};
