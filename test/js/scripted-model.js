// A model for the AI SDK that follows a script, and never says the same twice.
import { APICallError } from "ai";
import { MockLanguageModelV4 } from "ai/test";

/**
 * @typedef {object | (() => unknown)} Item a part to send, or a function to wait for
 * @typedef {(prompt: any[]) => Item[] | Promise<Item[]>} Script
 */

export const unique = (/** @type {string} */ text) => `${text} ${crypto.randomUUID().slice(0, 8)}`;

/**
 * @param {string} word
 * @param {() => unknown} [between] is called after the first half
 */
export const text = (word, between = () => {}) => [
  { type: "text-start", id: "0" },
  { type: "text-delta", id: "0", delta: word },
  between,
  { type: "text-delta", id: "0", delta: unique("") },
  { type: "text-end", id: "0" },
];

/**
 * @param {string} toolName
 * @param {unknown} [input]
 * @param {object} [more]
 */
export const call = (toolName, input = {}, more = {}) => ({
  type: "tool-call",
  toolCallId: unique(toolName).replace(" ", "-"),
  toolName,
  input: typeof input === "string" ? input : JSON.stringify(input),
  ...more,
});

export const finish = (/** @type {string} */ reason) => ({
  type: "finish",
  finishReason: { unified: reason, raw: reason },
  usage: { inputTokens: { total: 10, cacheRead: 4 }, outputTokens: { total: 3 } },
});

/** An error after which the SDK tries again at once. */
export const overloaded = () =>
  new APICallError({
    message: unique("overloaded"),
    url: "model",
    requestBodyValues: {},
    statusCode: 529,
    responseHeaders: { "retry-after-ms": "1" },
  });

/**
 * Throws as Anthropic does if a user message follows a call of the provider that has no result. A call with an approval
 * is exempt, because only other providers have those.
 * @param {any[]} prompt
 */
function rejectOpenProviderCalls(prompt) {
  const open = new Set();
  for (const { role, content } of prompt) {
    if (role === "user" && open.size > 0) {
      const message = `the provider's call ${[...open]} has no result`;
      throw new APICallError({ message, url: "model", requestBodyValues: {}, statusCode: 400 });
    }
    for (const { type, toolCallId, providerExecuted } of role === "system" ? [] : content) {
      if (type === "tool-call" && providerExecuted) open.add(toolCallId);
      if (type === "tool-result") open.delete(toolCallId);
      if (type === "tool-approval-response") open.clear();
    }
  }
}

/**
 * Returns a model. Its `doStreamCalls` has the prompts. A script without a `finish` gets the usual one.
 * @param {Script} script
 * @param {string} [modelId]
 */
export const scripted = (script, modelId = "script") =>
  new MockLanguageModelV4({
    provider: "test",
    modelId,
    async doStream({ prompt }) {
      rejectOpenProviderCalls(prompt);
      const items = /** @type {any[]} */ ([{ type: "stream-start", warnings: [] }, ...(await script(prompt))]);
      if (!items.some(({ type }) => type === "finish"))
        items.push(
          finish(
            items.some(({ type, providerExecuted }) => type === "tool-call" && !providerExecuted)
              ? "tool-calls"
              : "stop",
          ),
        );
      return {
        stream: new ReadableStream(
          {
            async pull(controller) {
              while (typeof items[0] === "function") await items.shift()();
              if (items.length > 0) controller.enqueue(items.shift());
              else controller.close();
            },
          },
          { highWaterMark: 0 },
        ),
      };
    },
  });

/**
 * Returns a model that gives these replies, one for each call.
 * @param {Array<Item[] | Error>} answers
 */
export const inTurn = (...answers) =>
  scripted(() => {
    const answer = answers.shift() ?? new Error("the script has no more answers");
    if (answer instanceof Error) throw answer;
    return answer;
  });
