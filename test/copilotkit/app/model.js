// The test plays the model. It gets each request as a message of this process, and sends the parts of the reply.
import { on } from "node:events";
import { MockLanguageModelV4 } from "ai/test";

async function* reply({ prompt, tools, abortSignal }) {
  const id = crypto.randomUUID();
  const messages = on(process, "message", { signal: abortSignal });
  process.send({ request: { id, prompt, tools: tools.map(({ name }) => name) } });
  for await (const [{ to, part }] of messages) {
    if (to !== id) continue;
    yield part;
    if (part.type === "finish") return;
  }
}

export const model = new MockLanguageModelV4({
  doStream: async (request) => ({ stream: ReadableStream.from(reply(request)) }),
});
