// The SDK's own Chat talks to `streamText`, directly or through runlog.
import { AbstractChat, convertToModelMessages, stepCountIs, streamText, tool } from "ai";
import { z } from "zod";
import { chatTransport, invoke, toUIMessages } from "@runlog/client/ai-sdk";
import { features, say } from "./ai-sdk-features.js";
import { compare, fresh } from "./comparison.js";
import { scripted } from "./scripted-model.js";

/**
 * @typedef {import("./ai-sdk-features.js").Feature} Feature
 * @typedef {import("./comparison.js").World} World
 */

/**
 * The SDK has two forms of a denial. `convertToModelMessages` makes an error of it, and runlog keeps the first form.
 * @param {any} message
 */
const withOneFormOfDenials = (message) =>
  message.role !== "tool"
    ? message
    : {
        ...message,
        content: message.content.map((/** @type {any} */ part) =>
          part.output?.type === "execution-denied"
            ? { ...part, output: { type: "error-text", value: part.output.reason } }
            : part,
        ),
      };

/**
 * `convertToModelMessages` also moves the results of approved calls. prompts.test.js checks the order of results.
 * @param {any} message
 */
const withSortedResults = (message) =>
  message.role !== "tool"
    ? message
    : {
        ...message,
        content: message.content.toSorted((/** @type {any} */ a, /** @type {any} */ b) =>
          String(a.toolName).localeCompare(b.toolName),
        ),
      };

/**
 * Returns the agent of one host, with its options.
 * @param {Feature} feature
 * @param {import("./comparison.js").Witness} witness
 */
function agentOf({ script = [], options }, witness) {
  const model = scripted(() => {
    const { prompt, abortSignal: _, headers: __, ...settings } = /** @type {any} */ (model.doStreamCalls.at(-1));
    const { turn, tries } = witness.prompt({
      prompt: prompt.map(withOneFormOfDenials).map(withSortedResults),
      ...settings,
      includeRawChunks: undefined, // `invoke` always asks for them, to read the usage
    });
    return script[turn]?.(tries) ?? say("answer ", fresh());
  });
  /** @type {import("./ai-sdk-features.js").Kit["tool"]} */
  const toolOf = (name, execute = () => ({ receipt: fresh() }), more = {}) => ({
    [name]: tool({
      inputSchema: z.looseObject({}),
      execute: (input, given) => (witness.effect(name, input, given.step), execute(input, given)),
      ...more,
    }),
  });
  const { agent = streamText, ...settings } = options?.({ model, tool: toolOf }) ?? {};
  return {
    agent,
    settings: /** @type {any} */ (
      typeof agent === "function" ? { model, stopWhen: stepCountIs(9), ...settings } : settings
    ),
  };
}

/** @param {any} result */
async function summaryOf(result) {
  const [text, finishReason, { totalTokens }, steps] = await Promise.all([
    result.text,
    result.finishReason,
    result.totalUsage,
    result.steps,
  ]);
  return { text, finishReason, totalTokens, steps: steps.length, output: await result.output.catch(String) };
}

/**
 * Returns a transport without runlog, as in the route of the SDK's guides.
 * @param {World} world
 * @param {Feature} feature
 * @param {Promise<unknown>[]} answers
 */
const direct = (world, feature, answers) => ({
  async sendMessages(/** @type {any} */ { messages }) {
    const { agent, settings } = agentOf(feature, world.witness());
    const options = {
      ...settings,
      onError() {},
      messages: await convertToModelMessages(messages, { tools: settings.tools ?? agent.tools }),
    };
    const result = await (typeof agent === "function" ? agent(options) : agent.stream(options));
    answers.push(summaryOf(result).then((summary) => world.results.push(summary)));
    const onError = (/** @type {unknown} */ error) =>
      typeof error === "string" || error instanceof Error ? String(error) : JSON.stringify(error);
    return result.toUIMessageStream({
      originalMessages: messages,
      generateMessageId: fresh,
      sendSources: true,
      onError,
    });
  },
});

/**
 * Returns a transport whose runs get hosts.
 * @param {World} world
 * @param {Feature} feature
 * @param {Promise<unknown>[]} answers
 */
function logged(world, feature, answers) {
  const log = /** @type {import("@runlog/client").Runlog} */ (world.log);
  const ask = log.ask.bind(log);
  log.ask = async (/** @type {[any, any?]} */ ...request) => {
    const asked = await ask(...request);
    answers.push(
      world.host(asked.runId, async (run, witness) => {
        const { agent, settings } = agentOf(feature, witness);
        return summaryOf(await invoke(run, agent, settings));
      }),
    );
    return asked;
  };
  return chatTransport(log);
}

/** @extends {AbstractChat<any>} */
class Chat extends AbstractChat {}

/**
 * The prompts have the outputs of tools. A frontend gets them as JSON, but here the SDK alone sends no JSON.
 * @param {any[]} messages
 */
const shown = (messages) =>
  messages.map(({ role, parts }) => [
    role,
    ...parts
      .filter((/** @type {any} */ { type }) => type !== "step-start")
      .map((/** @type {any} */ { type, text, url, toolCallId, state, input, errorText }) =>
        toolCallId
          ? { type, toolCallId, state, input: state === "output-error" ? undefined : input, errorText }
          : { type, text, url },
      ),
  ]);

/**
 * A frontend gets calls and sources when the model has ended, with the input of the model. `watch` then shows the log.
 * @param {any[]} messages
 */
const live = (messages) =>
  shown(messages).map((parts) =>
    parts.map((part) => JSON.stringify([part.type, part.state, part.text, part.errorText])).sort(),
  );

compare("ai-sdk.md", features, async (world, feature) => {
  /** @type {Promise<unknown>[]} */
  const answers = [];
  /** @type {import("ai").ChatState<any>} */
  const state = {
    status: "ready",
    error: undefined,
    messages: [],
    snapshot: (thing) => structuredClone(thing),
    pushMessage: (message) => void (state.messages = [...state.messages, structuredClone(message)]),
    popMessage: () => void (state.messages = state.messages.slice(0, -1)),
    replaceMessage: (i, message) => void (state.messages = state.messages.with(i, structuredClone(message))),
  };
  const chat = new Chat({
    id: crypto.randomUUID(),
    state,
    transport: /** @type {any} */ ((world.log ? logged : direct)(world, feature, answers)),
  });
  const send = async (/** @type {any} */ message) => (await chat.sendMessage(message), Promise.all(answers));
  await send(feature.question ?? { text: "Go" });
  if (feature.decide) {
    for (const part of chat.lastMessage.parts)
      if (["approval-requested", "input-available"].includes(part.state)) await feature.decide(chat, part);
    await send(undefined);
  }
  world.dangerous = false;
  if (!feature.once) await send({ text: "Thanks" }); // the model must get the same history in the next run
  const reloaded = world.log ? toUIMessages(await world.log.history(chat.id)) : chat.messages;
  return { status: chat.status, live: live(chat.messages), reloaded: shown(reloaded) };
});
