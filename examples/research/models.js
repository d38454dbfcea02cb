// Models that need no key. Like real ones, they say something else on each call. You can replace them with any model of
// the AI SDK.
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {Extract<import("ai").LanguageModel, { specificationVersion: "v4" }>} Model */

export const scoutModel = scripted((_, [city]) => {
  const offers = Array.from({ length: 12 }, () => randomInt(200, 900));
  return `${offers.map((euros) => `One room costs ${euros} euros.`).join(" ")} Best offer in ${city}: ${Math.min(...offers)} euros.`;
});

export const researcherModel = scripted((instructions, questions) => {
  const offers = [...instructions.matchAll(/Best offer in (\w+): (\d+)/g)].map(([, city, euros]) => ({
    city,
    euros: Number(euros),
  }));
  const wanted = offers
    .filter(({ city }) => !questions.some((text) => text.includes(`leave out ${city}`)))
    .sort((a, b) => a.euros - b.euros);
  if (wanted.length === 0) return "I have found no city.";
  return `I recommend ${wanted[0].city}. The prices are: ${wanted.map(({ city, euros }) => `${city} ${euros} euros`).join(", ")}.`;
});

/**
 * Returns a model that streams a text word by word.
 * @param {(instructions: string, questions: string[]) => string} reply
 * @returns {Model}
 */
export function scripted(reply) {
  return {
    specificationVersion: "v4",
    provider: "example",
    modelId: "scripted",
    supportedUrls: {},
    doGenerate: () => Promise.reject(new Error("a scripted model can only stream")),
    async doStream({ prompt, abortSignal }) {
      const instructions = prompt.flatMap((message) => (message.role === "system" ? message.content : [])).join("\n");
      const questions = prompt
        .flatMap((message) => (message.role === "user" ? message.content : []))
        .map((part) => (part.type === "text" ? part.text : ""));
      const words = reply(instructions, questions).split(/(?<= )/);
      return {
        stream: new ReadableStream({
          start: (controller) => controller.enqueue({ type: "text-start", id: "text" }),
          async pull(controller) {
            await sleep(50, undefined, { signal: abortSignal });
            const delta = words.shift();
            if (delta !== undefined) return controller.enqueue({ type: "text-delta", id: "text", delta });
            controller.enqueue({ type: "text-end", id: "text" });
            controller.enqueue({ type: "finish", finishReason: { unified: "stop", raw: undefined }, usage });
            controller.close();
          },
        }),
      };
    },
  };
}

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};
