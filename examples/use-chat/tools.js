// The tools of the agent. Each call is a step: when it has finished, no host runs it again.
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { tool } from "ai";
import { z } from "zod";

export const tools = {
  findHotels: tool({
    description: "Finds hotels in a city.",
    inputSchema: z.object({ city: z.string() }),
    async execute({ city }, { step, abortSignal }) {
      console.log(`findHotels in ${city}, attempt ${step?.attempt}`);
      await sleep(4000, undefined, { signal: abortSignal }); // time for you to kill the host
      return ["Harbour View", "Old Mill", "Garden House"].map((name) => ({ name, euros: randomInt(60, 240) }));
    },
  }),

  book: tool({
    description: "Books a room in a hotel.",
    inputSchema: z.object({ hotel: z.string() }),
    async execute({ hotel }, { step }) {
      // A tool runs again if its host dies before the result is stored. The key is the same in each attempt.
      // Send it to your booking or payment service as the idempotency key.
      console.log(`book ${hotel}, key ${step?.key}`);
      return { hotel, confirmation: step?.key.slice(0, 6).toUpperCase() };
    },
  }),
};
