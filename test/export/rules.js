// The rules of the providers' APIs that their types cannot express. Each comes from an error that the API returns.
import assert from "node:assert/strict";

const plain = /^[a-zA-Z0-9_-]{1,64}$/;
const isObject = (/** @type {unknown} */ value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @param {unknown} value */
function checkStrings(value) {
  if (typeof value === "string") assert.ok(value.isWellFormed(), "half of a surrogate pair");
  else if (typeof value === "object" && value) Object.values(value).forEach(checkStrings);
}

/** @param {{ messages: import("openai").OpenAI.ChatCompletionMessageParam[] }} request */
export function checkOpenAI({ messages }) {
  checkStrings(messages);
  /** @type {string[]} */
  let open = [];
  for (const message of messages) {
    if (message.role === "tool") {
      assert.equal(message.tool_call_id, open.shift(), "a result must answer the message before it");
      continue;
    }
    assert.deepEqual(open, [], "each call must be followed by its result");
    if (message.name !== undefined) assert.match(message.name, plain);
    const calls = message.role === "assistant" ? message.tool_calls : undefined;
    assert.ok(calls ? calls.length > 0 && calls.length <= 128 : message.content?.length, "an empty message");
    open = (calls ?? []).map((call) => {
      assert.ok(call.type === "function" && call.id.length > 0 && call.id.length <= 40, call.id);
      assert.match(call.function.name, plain);
      assert.ok(isObject(JSON.parse(call.function.arguments)));
      return call.id;
    });
  }
  assert.deepEqual(open, [], "each call must be followed by its result");
}

/** @param {{ messages: import("@anthropic-ai/sdk").Anthropic.MessageParam[] }} request */
export function checkAnthropic(request) {
  checkStrings(request);
  const ids = new Set();
  /** @type {string[]} */
  let open = [];
  for (const [i, { role, content }] of request.messages.entries()) {
    assert.equal(role, i % 2 ? "assistant" : "user");
    assert.ok(Array.isArray(content) && content.length > 0, "an empty message");
    const answers = content.map((block) => block.type === "tool_result" && block.tool_use_id);
    assert.deepEqual(answers, [...open, ...content.slice(open.length).map(() => false)], "the results must come first");
    const thinks = content.map(({ type }) => type.endsWith("thinking"));
    assert.ok(
      !thinks.includes(true) || (thinks[0] && !thinks.at(-1)),
      "thinking must be the first block, and not the last one",
    );
    open = [];
    for (const block of content) {
      if (block.type === "text") assert.match(block.text, /\S/);
      if (block.type === "tool_result" && block.is_error)
        assert.ok(typeof block.content === "string" && block.content !== "");
      if (block.type !== "tool_use") continue;
      assert.match(block.id, plain);
      assert.match(block.name, plain);
      assert.ok(isObject(block.input) && !ids.has(block.id), block.id);
      ids.add(block.id);
      open.push(block.id);
    }
    const last = content.at(-1);
    if (role === "assistant" && i === request.messages.length - 1 && last?.type === "text")
      assert.doesNotMatch(last.text, /\s$/);
  }
  assert.deepEqual(open, [], "each call must be followed by its result");
}
