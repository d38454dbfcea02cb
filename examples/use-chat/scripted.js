// A model that needs no key. Like a real model, it says something else on each call.
import { randomInt, randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {Extract<import("ai").LanguageModel, { specificationVersion: "v4" }>} Model */
/** @typedef {Parameters<Model["doStream"]>[0]["prompt"]} Prompt */
/** @typedef {Awaited<ReturnType<Model["doStream"]>>["stream"] extends ReadableStream<infer P> ? P : never} Part */

/** @param {string[]} choices */
const any = (...choices) => choices[randomInt(choices.length)];

const advice = () =>
  [
    any(
      "In the morning,",
      "After lunch,",
      "Before sunset,",
      "On a rainy day,",
      "If you have time,",
      "On your last day,",
    ),
    any("walk to", "take the tram to", "cycle to", "ask for the way to", "take a boat to"),
    any("the old market", "the castle", "the botanical garden", "the harbour", "the tile museum", "the lighthouse"),
    any(
      "and try the pastries.",
      "and enjoy the view.",
      "and stay for the music.",
      "and buy a postcard.",
      "and rest in the shade.",
    ),
  ].join(" ");

/**
 * Decides what the model says, and which tool it calls.
 * @param {Prompt} prompt
 * @returns {{ text: string, toolName?: string, input?: object }}
 */
function reply(prompt) {
  const tips = (/** @type {number} */ count) =>
    `Tip ${randomInt(1e5, 1e6)}: ${Array.from({ length: count }, advice).join(" ")} Anything else?`;
  const last = prompt[prompt.length - 1];
  if (last.role === "tool") {
    const result = last.content.find((part) => part.type === "tool-result");
    if (result?.output.type !== "json") return { text: `I have not done that. ${tips(1)}` };
    if (result.toolName === "book") return { text: `Your room is booked. ${tips(1)}` };
    return { text: `I found three hotels, and I can book one for you. ${tips(8)}` };
  }
  const question =
    last.role === "user" ? last.content.map((part) => (part.type === "text" ? part.text : "")).join(" ") : "";
  const promise = any("One moment.", "Of course.", "With pleasure.", "Let me see.");
  if (/book/i.test(question))
    return {
      text: promise,
      toolName: "book",
      input: { hotel: /Harbour View|Garden House/i.exec(question)?.[0] ?? "Old Mill" },
    };
  if (/hotel/i.test(question))
    return { text: promise, toolName: "findHotels", input: { city: /\bin (\p{L}+)/u.exec(question)?.[1] ?? "Lisbon" } };
  return { text: tips(/long/i.test(question) ? 200 : 8) };
}

/**
 * Returns a model that streams a script word by word.
 * @param {typeof reply} script
 * @returns {Model}
 */
export const modelOf = (script) => ({
  specificationVersion: "v4",
  provider: "example",
  modelId: "scripted",
  supportedUrls: {},
  doGenerate: () => Promise.reject(new Error("the scripted model can only stream")),
  async doStream({ prompt, abortSignal }) {
    const { text, toolName, input } = script(prompt);
    const words = text.split(/(?<= )/);
    /** @type {Part[]} */
    const chunks = [{ type: "text-start", id: "text" }];
    for (const delta of words) chunks.push({ type: "text-delta", id: "text", delta });
    chunks.push({ type: "text-end", id: "text" });
    if (toolName) chunks.push({ type: "tool-call", toolCallId: randomUUID(), toolName, input: JSON.stringify(input) });
    chunks.push({
      type: "finish",
      finishReason: { unified: toolName ? "tool-calls" : "stop", raw: undefined },
      usage: {
        inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
        outputTokens: { total: words.length, text: words.length, reasoning: 0 },
      },
    });
    const stream = new ReadableStream({
      async pull(controller) {
        await sleep(50, undefined, { signal: abortSignal });
        if (chunks.length > 0) controller.enqueue(chunks.shift());
        else controller.close();
      },
    });
    return { stream };
  },
});

export const scripted = modelOf(reply);
