// A model that searches for the user's text, or books it if it is "Palace". It then says what the test sends.
import { simulateReadableStream } from "ai";
import { MockLanguageModelV4 } from "ai/test";

const usage = {
  inputTokens: { total: 1, noCache: 1, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 1, text: 1, reasoning: 0 },
};
const finish = (reason: "stop" | "tool-calls") =>
  ({ type: "finish", finishReason: { unified: reason, raw: reason }, usage }) as const;

export const model = new MockLanguageModelV4({
  async doStream({ prompt, abortSignal }) {
    const city = prompt
      .findLast((message) => message.role === "user")
      ?.content.find((part) => part.type === "text")?.text;
    if (prompt.at(-1)?.role === "user") {
      const call = {
        type: "tool-call",
        toolCallId: crypto.randomUUID(),
        toolName: city === "Palace" ? "book" : "search",
        input: JSON.stringify(city === "Palace" ? { hotel: city } : { city }),
      } as const;
      return { stream: simulateReadableStream({ chunks: [call, finish("tool-calls")] }) };
    }
    const { body } = await fetch(`${process.env.SERVICES}/model/${city}`, { method: "POST", signal: abortSignal });
    return {
      stream: body!.pipeThrough(new TextDecoderStream()).pipeThrough(
        new TransformStream({
          start: (out) => out.enqueue({ type: "text-start", id: "0" }),
          transform: (delta, out) => out.enqueue({ type: "text-delta", id: "0", delta }),
          flush(out) {
            out.enqueue({ type: "text-end", id: "0" });
            out.enqueue(finish("stop"));
          },
        }),
      ),
    };
  },
});
