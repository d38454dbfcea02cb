// The features of the AI SDK, after the chapters of its documentation. ai-sdk-comparison.test.js runs them.
import { Buffer } from "node:buffer";
import { anthropic } from "@ai-sdk/anthropic";
import {
  Output,
  ToolLoopAgent,
  createSummaryMessage,
  defaultSettingsMiddleware,
  dynamicTool,
  extractJsonMiddleware,
  extractReasoningMiddleware,
  generateText,
  hasToolCall,
  pruneMessages,
  smoothStream,
  tool,
  toolSearch,
  wrapLanguageModel,
} from "ai";
import { z } from "zod";
import { fresh } from "./comparison.js";
import { finish, overloaded, scripted } from "./scripted-model.js";

/**
 * @typedef {Object} Kit
 * @property {any} model follows the script, and then replies
 * @property {(name: string, execute?: (input: any, options: any) => unknown, more?: object) => Record<string, any>}
 *   tool
 * @typedef {Object} Agent
 * @property {Array<(tries: number) => any[]>} [script] the parts of each reply of the model
 * @property {(kit: Kit) => Record<string, any>} [options] of `streamText`. `agent` replaces it
 * @property {any} [question]
 * @property {(chat: any, part: any) => Promise<unknown>} [decide] is called for each call that waits for the frontend
 * @property {boolean} [once] the conversation has no second user message
 * @typedef {import("./comparison.js").Feature & Agent} Feature
 */

export const say = (/** @type {string[]} */ ...deltas) => [
  { type: "text-start", id: "0" },
  ...deltas.map((delta) => ({ type: "text-delta", id: "0", delta })),
  { type: "text-end", id: "0" },
];
const call = (/** @type {string} */ toolName, /** @type {unknown} */ input = {}, more = {}) => ({
  type: "tool-call",
  toolCallId: fresh(),
  toolName,
  input: typeof input === "string" ? input : JSON.stringify(input),
  ...more,
});
const withAsyncTool = (/** @type {Kit["tool"]} */ tool) => ({
  ...tool("look"),
  ...tool("pay", undefined, { providerOptions: { anthropic: { async: true } } }),
  wait: anthropic.tools.wait_20261101(),
});
const calls =
  (/** @type {string} */ name, /** @type {unknown} */ input = { n: 1 }) =>
  () => [call(name, input)];
const signed = () => ({ providerMetadata: { test: { signature: fresh() } } });
/**
 * @param {boolean} approved
 * @param {string} [reason]
 */
const approves =
  (approved, reason) =>
  (/** @type {any} */ chat, /** @type {any} */ { approval }) =>
    chat.addToolApprovalResponse({ id: approval.id, approved, reason });
const asText = (/** @type {(output: any) => string} */ describe) => ({
  toModelOutput: (/** @type {any} */ { output }) => ({ type: "text", value: describe(output) }),
});
const png = () => Buffer.from("89504e470d0a1a0a", "hex");

/** @type {Feature[]} */
export const features = [
  {
    name: "instructions and settings",
    shows: /Be brief.*temperature/,
    options: () => ({
      instructions: "Be brief.",
      temperature: 0.2,
      maxOutputTokens: 50,
      providerOptions: { test: { a: 1 } },
    }),
  },
  {
    name: "files in a message",
    shows: /image\/png/,
    question: {
      text: "Look",
      files: [{ type: "file", mediaType: "image/png", filename: "a.png", url: "data:image/png;base64,AQL/" }],
    },
  },
  {
    name: "files in a message",
    variant: "with provider options",
    shows: /cacheControl.*detail|detail.*cacheControl/,
    question: {
      parts: [
        { type: "text", text: "Look", providerMetadata: { test: { cacheControl: "long" } } },
        {
          type: "file",
          mediaType: "application/pdf",
          url: "data:application/pdf;base64,AQL/",
          providerMetadata: { test: { detail: "low" } },
        },
      ],
    },
  },
  {
    name: "reasoning, sources and generated files",
    shows: /signature/,
    script: [
      () => [
        { type: "reasoning-start", id: "r" },
        { type: "reasoning-delta", id: "r", delta: fresh() },
        { type: "reasoning-end", id: "r", ...signed() },
        { type: "source", sourceType: "url", id: "s", url: "https://example.com/" },
        ...say("answer ", fresh()),
        { type: "file", mediaType: "image/png", data: { type: "data", data: png() } },
      ],
    ],
  },
  {
    name: "`output`",
    shows: /"output":\{"city"/,
    script: [calls("look"), () => say('{"city":', `"${fresh()}"}`)],
    once: true,
    options: ({ tool }) => ({ tools: tool("look"), output: Output.object({ schema: z.object({ city: z.string() }) }) }),
  },
  {
    name: "a reply that a limit cuts off",
    shows: /length/,
    script: [() => [...say("half ", fresh()), finish("length")]],
  },
  {
    name: "tools, in turn and in parallel",
    parallel: true,
    script: [() => [...say(fresh()), call("a", { n: 1 }), call("b")], calls("a", { n: 2 })],
    options: ({ tool }) => ({ tools: { ...tool("a"), ...tool("b", () => "42") } }),
  },
  {
    name: "tools, in turn and in parallel",
    variant: "toolCallConcurrency",
    script: [() => [call("a"), call("a", { n: 2 })]],
    options: ({ tool }) => ({ tools: tool("a", () => {}), toolCallConcurrency: 1 }),
  },
  {
    name: "tools that throw, unknown tools and invalid input",
    // Readers get a fixed text for an exception.
    shows: /no sensor/,
    hides: /RangeError: no sensor|\{\\+"status\\+":404\}/g,
    script: [calls("broken"), calls("unknown"), calls("strict", { n: "one" }), calls("plain")],
    options: ({ tool }) => ({
      tools: {
        ...tool("broken", () => Promise.reject(new RangeError("no sensor"))),
        ...tool("strict", undefined, { inputSchema: z.object({ n: z.number() }) }),
        ...tool("plain", () => Promise.reject({ status: 404 })),
      },
    }),
  },
  {
    name: "`repairToolCall`, `experimental_refineToolInput` and schemas that change the input",
    variant: "repair",
    script: [calls("a", '{"n":')],
    options: ({ tool }) => ({
      tools: tool("a"),
      repairToolCall: async (/** @type {any} */ { toolCall }) => ({ ...toolCall, input: '{"n":3}' }),
    }),
  },
  {
    name: "`repairToolCall`, `experimental_refineToolInput` and schemas that change the input",
    variant: "defaults and refinement",
    script: [calls("a", { city: " Rome " })],
    options: ({ tool }) => ({
      tools: tool("a", undefined, { inputSchema: z.object({ city: z.string(), unit: z.string().default("C") }) }),
      experimental_refineToolInput: { a: (/** @type {any} */ input) => ({ ...input, city: input.city.trim() }) },
    }),
  },
  {
    name: "bytes, BigInt and Date in results",
    variant: "an image",
    shows: /iVBORw0KGgo/,
    script: [calls("shot")],
    once: true,
    options: ({ tool }) => ({
      tools: tool("shot", png, {
        toModelOutput: (/** @type {any} */ { output }) => ({
          type: "content",
          value: [{ type: "file", mediaType: "image/png", data: { type: "data", data: output.toString("base64") } }],
        }),
      }),
    }),
  },
  {
    name: "bytes, BigInt and Date in results",
    variant: "toModelOutput",
    shows: /9007199254740994 1970 2 1/,
    script: [calls("row")],
    options: ({ tool }) => ({
      tools: tool(
        "row",
        () => ({ id: 2n ** 53n + 1n, at: new Date(0), blob: new Uint8Array([1, 2]), tags: new Set(["a"]) }),
        asText(({ id, at, blob, tags }) => `${id + 1n} ${at.getUTCFullYear()} ${blob.byteLength} ${tags.size}`),
      ),
    }),
  },
  {
    name: "bytes, BigInt and Date in results",
    variant: "as JSON",
    script: [calls("row")],
    options: ({ tool }) => ({
      tools: tool("row", () => ({ at: new Date(0), blob: new Uint8Array([1, 2]), nan: NaN })),
    }),
  },
  {
    name: "tools that yield preliminary results",
    // Readers get only the last one.
    script: [calls("slow")],
    options: ({ tool }) => ({
      tools: tool("slow", async function* () {
        yield "working";
        yield fresh();
      }),
    }),
  },
  {
    name: "dynamic tools, as MCP clients make them",
    script: [calls("remote")],
    options: ({ tool }) => ({
      tools: {
        remote: dynamicTool({
          ...tool(
            "remote",
            () => ({ content: [{ type: "text", text: fresh() }] }),
            asText(({ content }) => content[0].text),
          ).remote,
        }),
      },
    }),
  },
  {
    name: "tools of the provider",
    variant: "for waiting, without an async tool",
    shows: /No call is running/,
    options: ({ tool }) => ({ tools: { ...tool("pay"), wait: anthropic.tools.wait_20261101() } }),
    script: [calls("pay"), calls("wait", {})],
  },
  {
    name: "tools of the provider",
    variant: "for waiting, with an async tool that activeTools leaves out",
    options: ({ tool }) => ({ tools: withAsyncTool(tool), activeTools: ["look", "wait"] }),
    script: [calls("look")],
  },
  {
    name: "tools of the provider",
    variant: "for waiting, which prepareStep leaves out beside an async tool",
    options: ({ tool }) => ({ tools: withAsyncTool(tool), prepareStep: () => ({ activeTools: ["pay"] }) }),
    script: [calls("pay")],
  },
  {
    name: "tools of the provider",
    // The frontend gets them when the reply of the model is complete or stopped.
    options: () => ({
      tools: {
        search: { type: "provider", id: "test.search", args: {}, isProviderExecuted: true, inputSchema: z.object({}) },
      },
    }),
    script: [
      () => {
        const made = call("search", {}, { providerExecuted: true });
        return [
          made,
          { type: "tool-result", toolCallId: made.toolCallId, toolName: "search", result: { hit: fresh() } },
          ...say("answer"),
        ];
      },
    ],
  },
  {
    name: "`toolSearch`",
    script: [calls("search", { query: "pay" }), calls("pay")],
    options: ({ tool }) => ({ tools: { search: toolSearch(), ...tool("pay", undefined, { deferLoading: true }) } }),
  },
  {
    name: "tools of the frontend",
    shows: /Rome/,
    script: [calls("locate")],
    options: () => ({ tools: { locate: tool({ inputSchema: z.object({ n: z.number() }) }) } }),
    decide: (chat, { toolCallId }) => chat.addToolOutput({ tool: "locate", toolCallId, output: { city: "Rome" } }),
  },
  {
    name: "approvals",
    variant: "given, beside a tool without one",
    parallel: true,
    script: [() => [call("pay", { sum: 90 }), call("look")]],
    decide: approves(true),
    options: ({ tool }) => ({ tools: { ...tool("pay", undefined, { needsApproval: true }), ...tool("look") } }),
  },
  {
    name: "approvals",
    variant: "denied",
    // A denial stays `execution-denied` in later prompts. `convertToModelMessages` makes `error-text` of it.
    shows: /too much/,
    script: [calls("pay")],
    decide: approves(false, "too much"),
    options: ({ tool }) => ({ tools: tool("pay"), toolApproval: { pay: "user-approval" } }),
  },
  {
    name: "approvals",
    variant: "signed, with a schema that changes the input",
    script: [calls("pay", { sum: "90" })],
    decide: approves(true),
    options: ({ tool }) => ({
      tools: tool("pay", undefined, {
        needsApproval: true,
        inputSchema: z.object({ sum: z.string().transform(Number) }),
      }),
      experimental_toolApprovalSecret: "secret",
    }),
  },
  {
    name: "approvals",
    variant: "by a policy",
    shows: /not here/,
    script: [calls("erase"), calls("look")],
    options: ({ tool }) => ({
      tools: { ...tool("erase"), ...tool("look") },
      toolApproval: { erase: { type: "denied", reason: "not here" }, look: "approved" },
    }),
  },
  {
    name: "`stopWhen` and `toolChoice`",
    script: [calls("a"), calls("done")],
    options: ({ tool }) => ({ tools: { ...tool("a"), ...tool("done") }, stopWhen: hasToolCall("done") }),
  },
  {
    name: "`stopWhen` and `toolChoice`",
    variant: "a forced call",
    once: true,
    shows: /required/,
    script: [calls("a")],
    options: ({ tool }) => ({ tools: tool("a"), toolChoice: "required", stopWhen: () => true }),
  },
  {
    name: "`prepareStep`, with pruned or summarised messages",
    // The log keeps all messages. This lasts for one run. For a long chat, use `summarize`.
    shows: /Summary/,
    rewrites: true,
    script: [calls("a"), calls("b")],
    options: ({ tool }) => ({
      tools: { ...tool("a"), ...tool("b") },
      prepareStep: (/** @type {any} */ { stepNumber, messages }) =>
        [
          { activeTools: ["a"] },
          { instructions: "Go on.", messages: pruneMessages({ messages, toolCalls: "all" }) },
          { messages: [createSummaryMessage("Summary"), ...messages.slice(-2)] },
        ][stepNumber],
    }),
  },
  {
    name: "`runtimeContext` and `toolsContext`",
    shows: /2 items/,
    script: [calls("add"), calls("add", { n: 2 })],
    options({ tool }) {
      const cart = { items: [] };
      const prepareStep = (/** @type {any} */ { runtimeContext }) => ({
        instructions: `${runtimeContext.cart.items.length} items`,
      });
      return {
        tools: tool("add", ({ n }, { context }) => context.items.push(n)),
        toolsContext: { add: cart },
        runtimeContext: { cart },
        prepareStep,
      };
    },
  },
  {
    name: "middleware of a model",
    shows: /"reasoning"/,
    script: [() => say("<think>", fresh(), "</think>answer")],
    options: ({ model }) => ({
      model: wrapLanguageModel({
        model,
        middleware: [
          extractReasoningMiddleware({ tagName: "think" }),
          defaultSettingsMiddleware({ settings: { seed: 1 } }),
        ],
      }),
    }),
  },
  {
    name: "middleware of a model",
    variant: "a change of the text",
    script: [() => say("```json\n", `{"answer":"${fresh()}"}`, "\n```")],
    options: ({ model }) => ({ model: wrapLanguageModel({ model, middleware: extractJsonMiddleware() }) }),
  },
  {
    name: "`maxRetries` and `streamRetries`",
    script: [
      (tries) => {
        if (tries === 0) throw overloaded();
        return say("answer ", fresh());
      },
    ],
  },
  {
    name: "`maxRetries` and `streamRetries`",
    variant: "in the stream",
    options: () => ({ streamRetries: 1 }),
    script: [(tries) => (tries === 0 ? [{ type: "error", error: overloaded() }] : say("answer ", fresh()))],
  },
  {
    name: "`ToolLoopAgent` with `prepareCall`",
    shows: /For Ana/,
    script: [calls("a")],
    options: ({ model, tool }) => ({
      options: { user: "Ana" },
      agent: new ToolLoopAgent({
        model,
        tools: tool("a"),
        callOptionsSchema: z.object({ user: z.string() }),
        prepareCall: ({ options, ...call }) => ({ ...call, instructions: `For ${options.user}` }),
      }),
    }),
  },
  {
    name: "subagents",
    // A subagent is part of its tool's step, so it starts again after a crash.
    shows: /found/,
    script: [calls("research")],
    options: ({ tool }) => ({
      tools: tool(
        "research",
        async (_, { abortSignal }) =>
          (
            await new ToolLoopAgent({ model: scripted(() => say("found ", fresh())) }).stream({
              prompt: "Find",
              abortSignal,
            })
          ).text,
      ),
    }),
  },
  {
    name: "`generateText`",
    instead: "Use `streamText`, or call it inside a tool.",
    refused: /instead of generateText/,
    options: () => ({ agent: generateText }),
  },
  {
    name: "`experimental_transform`, such as `smoothStream`",
    instead: "Change the text in middleware of the model.",
    refused: /experimental_transform/,
    options: () => ({ experimental_transform: smoothStream() }),
  },
  {
    name: "tools that call tools (`experimental_toolCallers`)",
    instead: "Use a tool of the provider.",
    refused: /cannot call other tools/,
    options: ({ tool }) => ({
      tools: { ...tool("code"), ...tool("pay") },
      experimental_toolCallers: { pay: ["code"] },
    }),
  },
  {
    name: "async tools",
    instead: "Remove the tool's option `async`.",
    refused: /async tool pay/,
    options: ({ tool }) => ({ tools: withAsyncTool(tool) }),
  },
  {
    name: "async tools",
    variant: "that prepareStep offers",
    refused: /async tool pay/,
    options: ({ tool }) => ({
      tools: withAsyncTool(tool),
      activeTools: ["look"],
      prepareStep: () => ({ activeTools: ["pay", "wait"] }),
    }),
  },
  {
    name: "`experimental_steering`",
    instead: "Use `steer: true`.",
    refused: /experimental_steering/,
    options: () => ({ experimental_steering: {} }),
  },
];
