import { tool, type UIMessageStreamWriter } from "ai";
import { z } from "zod";

const findHotels = async (city: string) =>
  (await fetch(`${process.env.SERVICES}/hotels/${city}`, { method: "POST" })).text();

export const toolsFor = (writer: UIMessageStreamWriter) => ({
  search: tool({
    inputSchema: z.object({ city: z.string() }),
    async execute({ city }) {
      writer.write({ type: "data-status", data: `Searching ${city}`, transient: true });
      return findHotels(city);
    },
  }),
});
