// TanStack's own ChatClient talks to `chat`, directly or through runlog.
import assert from "node:assert/strict";
import {
  chat,
  convertMessagesToModelMessages,
  genericInterruptContinuationFromDescriptor,
  modelMessagesToUIMessages,
  toolDefinition,
  uiMessagesToWire,
  wrapGenericInterruptContinuation,
} from "@tanstack/ai";
import { ChatClient } from "@tanstack/ai-client";
import { invoke, tailChunks, toChatMessages } from "@runlog/client/tanstack";
import { compare, fresh } from "./comparison.js";
import { features, say } from "./tanstack-features.js";

/**
 * @typedef {import("./tanstack-features.js").Feature} Feature
 * @typedef {import("./comparison.js").World} World
 * @typedef {(messages: any[], ids: { threadId: string, runId: string, parentRunId?: string, resume?: any[] }) =>
 *   AsyncIterable<any>} Server
 */

/**
 * Returns what a provider gets of a message.
 * @param {any} message
 */
const sent = ({ role, content, toolCalls, toolCallId, thinking, error }) => ({
  role,
  content: content || null,
  toolCallId,
  error,
  thinking: thinking?.map((/** @type {any} */ { content, signature }) => [content, signature]),
  calls: toolCalls?.map((/** @type {any} */ call) => [
    call.id,
    call.function.name,
    call.function.arguments,
    call.metadata?.thoughtSignature,
  ]),
});

/**
 * Returns the options of `chat` for one host.
 * @param {Feature} feature
 * @param {import("./comparison.js").Witness} witness
 * @returns {any}
 */
function optionsOf({ script = [], options }, witness) {
  const adapter = {
    kind: "text",
    name: "scripted",
    model: "script",
    "~types": {},
    /** @param {any} request */
    async *chatStream({ messages, systemPrompts, modelOptions, toolChoice, tools, runId, threadId }) {
      const { turn, tries } = witness.prompt({
        messages: messages.map(sent),
        systemPrompts,
        modelOptions,
        toolChoice,
        tools: tools?.map((/** @type {any} */ { name }) => name),
      });
      const chunks = script[turn]?.(tries) ?? say("answer ", fresh());
      const finishReason = chunks.some(({ toolCallId }) => toolCallId) ? "tool_calls" : "stop";
      if (!chunks.at(-1).type.startsWith("RUN_"))
        chunks.push({
          type: "RUN_FINISHED",
          finishReason,
          usage: { promptTokens: 10, completionTokens: 3, totalTokens: 13 },
        });
      for (const chunk of [{ type: "RUN_STARTED" }, ...chunks])
        yield chunk.type.startsWith("RUN_") ? { ...chunk, runId, threadId } : chunk;
    },
  };
  /** @type {import("./tanstack-features.js").Kit["tool"]} */
  const tool = (name, execute = () => ({ receipt: fresh() }), more = {}) =>
    toolDefinition({ name, description: name, inputSchema: { type: "object" }, ...more }).server(
      (input, /** @type {any} */ context) => (witness.effect(name, input, context.step), execute(input, context)),
    );
  return { adapter, debug: false, ...options?.({ tool }) };
}

/**
 * @param {World} world
 * @param {Feature} feature
 * @returns {Server}
 */
const direct = (world, feature) =>
  async function* (messages, ids) {
    let text = "";
    for await (const chunk of /** @type {AsyncIterable<any>} */ (
      chat({ ...optionsOf(feature, world.witness()), ...ids, messages })
    )) {
      if (chunk.type === "TEXT_MESSAGE_CONTENT") text += chunk.delta;
      yield JSON.parse(JSON.stringify(chunk));
    }
    world.results.push(text);
  };

/**
 * Sends a request as examples/react-chat does.
 * @param {World} world
 * @param {Feature} feature
 * @returns {Server}
 */
const logged = (world, feature) =>
  async function* (messages, { threadId, runId, parentRunId, resume }) {
    const log = /** @type {import("@runlog/client").Runlog} */ (world.log);
    const input = {
      threadId,
      runId,
      parentRunId,
      resume,
      messages: messages.slice(messages.findLastIndex(({ role }) => role !== "user") + 1),
    };
    await log.ask(input, { threadId, runId, parentRunId });
    await world.host(runId, (run, witness) => invoke(run, chat, optionsOf(feature, witness)));
    yield* tailChunks(log, runId);
  };

/**
 * Returns the parts of a frontend in their order.
 * @param {readonly any[]} messages
 */
const shown = (messages) =>
  messages.flatMap(({ role, parts }) =>
    parts.map((/** @type {any} */ { type, content, name, arguments: args, source }) => ({
      role,
      type,
      content,
      name,
      args,
      source,
    })),
  );

compare("tanstack-ai.md", features, async (world, feature) => {
  const threadId = crypto.randomUUID();
  const server = (world.log ? logged : direct)(world, feature);
  /** @type {Promise<unknown>[]} */
  const requests = [];
  const page = new ChatClient({
    threadId,
    connection: {
      async *connect(messages, _data, _signal, /** @type {any} */ { runId, parentRunId, resume }) {
        const chunks = (async () => {
          const all = [];
          for await (const chunk of server(
            JSON.parse(JSON.stringify(uiMessagesToWire(/** @type {any} */ (messages)))),
            { threadId, runId, parentRunId, resume },
          ))
            all.push(chunk);
          return all;
        })();
        requests.push(chunks);
        yield* await chunks;
      },
    },
  });
  await page.sendMessage(feature.question ?? "Go");
  const { decide } = feature;
  if (decide)
    await page.resumeInterruptsUnsafe(
      page.getInterruptDescriptors().map((interrupt) => /** @type {any} */ (resumeOf(interrupt, decide(interrupt)))),
    );
  world.dangerous = false;
  if (!feature.once) await page.sendMessage("Thanks"); // the model must get the same history in the next run
  await Promise.all(requests);
  const live = page.getMessages();
  const error = page.getError()?.message;
  const reloaded = world.log
    ? modelMessagesToUIMessages(
        convertMessagesToModelMessages(toChatMessages((await world.log.history(threadId)).messages)),
      )
    : live;
  page.dispose();
  if (feature.logs && world.log) assert.match(JSON.stringify(shown(reloaded)), feature.logs);
  return feature.logs
    ? { error }
    : // Results come as their tools end;.
      { error, reloaded: shown(reloaded), live: feature.parallel ? undefined : shown(live) };
});

/**
 * An interrupt of middleware needs its request back.
 * @param {any} interrupt
 * @param {object} answer
 */
function resumeOf(interrupt, answer) {
  const continuation = genericInterruptContinuationFromDescriptor(interrupt);
  return {
    interruptId: interrupt.id,
    ...answer,
    ...(continuation && { metadata: wrapGenericInterruptContinuation(continuation) }),
  };
}
