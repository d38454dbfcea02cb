import { tool, type UIMessageStreamWriter } from "ai";
import { z } from "zod";
import { findHotels, pay } from "./shop";

export const toolsFor = (writer: UIMessageStreamWriter) => ({
  search: tool({
    inputSchema: z.object({ city: z.string() }),
    async execute({ city }) {
      writer.write({ type: "data-status", data: `Searching ${city}`, transient: true });
      return findHotels(city);
    },
  }),
  book: tool({ inputSchema: z.object({ hotel: z.string() }), needsApproval: true, execute: ({ hotel }) => pay(hotel) }),
});
