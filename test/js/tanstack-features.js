// The features of TanStack AI, after the options of `chat` and its guides. tanstack-comparison.test.js runs them.
import { Buffer } from "node:buffer";
import { defineInterrupt, maxIterations, toolDefinition } from "@tanstack/ai";
import { contentGuardMiddleware, toolCacheMiddleware } from "@tanstack/ai/middlewares";
import { z } from "zod";
import { fresh } from "./comparison.js";

/**
 * @typedef {Object} Kit
 * @property {(name: string, execute?: (input: any, context: any) => unknown, more?: object) => any} tool
 * @typedef {Object} Agent
 * @property {Array<(tries: number) => any[]>} [script] the chunks of each reply of the model
 * @property {(kit: Kit) => Record<string, any>} [options] of `chat`
 * @property {any} [question]
 * @property {(interrupt: any) => object} [decide] returns the decision on an interrupt
 * @property {RegExp} [logs] what the log must have, where TanStack's own frontend is out of date
 * @property {boolean} [once] the conversation has no second user message
 * @typedef {import("./comparison.js").Feature & Agent} Feature
 */

/** @param {string[]} deltas */
export function say(...deltas) {
  const messageId = fresh();
  return [
    { type: "TEXT_MESSAGE_START", messageId, role: "assistant" },
    ...deltas.map((delta) => ({ type: "TEXT_MESSAGE_CONTENT", messageId, delta })),
    { type: "TEXT_MESSAGE_END", messageId },
  ];
}

/**
 * @param {string} toolCallName
 * @param {unknown} [input]
 * @param {object} [more]
 */
function call(toolCallName, input = {}, more = {}) {
  const toolCallId = fresh();
  const delta = typeof input === "string" ? input : JSON.stringify(input);
  return [
    { type: "TOOL_CALL_START", toolCallId, toolCallName, ...more },
    { type: "TOOL_CALL_ARGS", toolCallId, delta },
    { type: "TOOL_CALL_END", toolCallId },
  ];
}

function think(messageId = fresh()) {
  return [
    { type: "REASONING_MESSAGE_START", messageId, role: "reasoning" },
    { type: "REASONING_MESSAGE_CONTENT", messageId, delta: fresh() },
    { type: "REASONING_MESSAGE_END", messageId },
    { type: "REASONING_ENCRYPTED_VALUE", subtype: "message", entityId: messageId, encryptedValue: `signed ${fresh()}` },
  ];
}

const calls =
  (/** @type {string} */ name, /** @type {unknown} */ input = { n: 1 }) =>
  () =>
    call(name, input);
const answers = (/** @type {unknown} */ payload) => () => ({ status: "resolved", payload });
const paying = (/** @type {Kit} */ { tool }) => ({ tools: [tool("pay", undefined, { needsApproval: true })] });
const guard = (/** @type {"delta" | "buffered"} */ strategy) => () => ({
  middleware: [
    contentGuardMiddleware({ strategy, bufferSize: 12, rules: [{ pattern: /secret/g, replacement: "[gone]" }] }),
  ],
});
const review = defineInterrupt({
  id: "review",
  payloadSchema: z.object({ title: z.string() }),
  responseSchema: z.object({ approved: z.boolean() }),
});
const reviewing = (/** @type {Kit} */ { tool }) => ({
  tools: [tool("pay")],
  interrupts: [review],
  middleware: [
    {
      onInterruptBoundary: (/** @type {any} */ { phase, parentRunId }) =>
        phase === "beforeTools" && !parentRunId
          ? {
              interrupts: [
                review.interrupt({ key: "plan", reason: "review", message: "Go on?", payload: { title: "Plan" } }),
              ],
            }
          : undefined,
      onInterruptResolution: (/** @type {any} */ _, /** @type {any} */ resumed) => ({
        toolResume: resumed.for(review)[0].response.approved ? "continue" : "cancel",
      }),
    },
  ],
});

/** @type {Feature[]} */
export const features = [
  {
    name: "`systemPrompts`, `modelOptions` and `toolChoice`",
    shows: /Be brief.*temperature/,
    options: ({ tool }) => ({
      systemPrompts: ["Be brief."],
      modelOptions: { temperature: 0.2 },
      toolChoice: "auto",
      tools: [tool("a")],
    }),
  },
  {
    name: "images and documents in a message",
    shows: /image\/png/,
    question: {
      content: [
        { type: "text", content: "Look" },
        { type: "image", source: { type: "data", value: "AQL/", mimeType: "image/png" }, metadata: { detail: "low" } },
      ],
    },
  },
  {
    name: "reasoning with signatures",
    shows: /signed/,
    script: [() => [...think(), ...say(fresh()), ...call("a", {}, { metadata: { thoughtSignature: fresh() } })]],
    options: ({ tool }) => ({ tools: [tool("a")] }),
  },
  {
    name: "a reply that a limit cuts off",
    shows: /half/,
    script: [() => [...say("half ", fresh()), { type: "RUN_FINISHED", finishReason: "length" }]],
  },
  {
    name: "tools, in turn and in parallel",
    parallel: true,
    script: [() => [...say(fresh()), ...call("a", { n: 1 }), ...call("b")], calls("a", { n: 2 })],
    options: ({ tool }) => ({ tools: [tool("a"), tool("b", () => "42")] }),
  },
  {
    name: "tools, in turn and in parallel",
    variant: "toolExecution",
    script: [() => [...call("a"), ...call("a", { n: 2 })]],
    options: ({ tool }) => ({ tools: [tool("a", () => {})], toolExecution: "sequential" }),
  },
  {
    name: "tools that throw, unknown tools and invalid input",
    // Readers get a fixed text for an exception.
    shows: /no sensor/,
    hides: /no sensor|Unknown error/g,
    script: [calls("broken"), calls("unknown"), calls("strict", { n: "one" }), calls("plain")],
    options: ({ tool }) => ({
      tools: [
        tool("broken", () => Promise.reject(new RangeError("no sensor"))),
        tool("strict", undefined, { inputSchema: z.object({ n: z.number() }) }),
        tool("plain", () => Promise.reject({ status: 404 })),
      ],
    }),
  },
  {
    name: "the `outputSchema` of a tool",
    script: [calls("good"), calls("bad")],
    options: ({ tool }) => ({
      tools: [
        ["good", 1],
        ["bad", "one"],
      ].map(([name, n]) =>
        tool(String(name), () => ({ n }), { outputSchema: z.object({ n: z.number().transform((n) => n + 1) }) }),
      ),
    }),
  },
  {
    name: "`repairToolInput`",
    script: [calls("a", { n: "one" })],
    options: ({ tool }) => ({
      tools: [tool("a", undefined, { inputSchema: z.object({ n: z.number() }) })],
      repairToolInput: () => ({ n: 1 }),
    }),
  },
  {
    name: "images, bytes and BigInt in results",
    variant: "an image",
    shows: /AQL/,
    script: [calls("shot")],
    options: ({ tool }) => ({
      tools: [
        tool("shot", () => [
          { type: "text", content: fresh() },
          { type: "image", source: { type: "data", value: "AQL/", mimeType: "image/png" } },
        ]),
      ],
    }),
  },
  {
    name: "images, bytes and BigInt in results",
    variant: "as JSON",
    script: [calls("row")],
    options: ({ tool }) => ({ tools: [tool("row", () => ({ at: new Date(0), blob: Buffer.from("ab") }))] }),
  },
  {
    name: "images, bytes and BigInt in results",
    variant: "with middleware",
    shows: /9007199254740994 1970 ab/,
    script: [calls("row")],
    options: ({ tool }) => ({
      tools: [tool("row", () => ({ id: 2n ** 53n + 1n, at: new Date(0), blob: Buffer.from("ab") }))],
      middleware: [
        {
          onAfterToolCall: (/** @type {any} */ _, /** @type {any} */ { result: { id, at, blob } }) => ({
            type: "replaceResult",
            result: `${id + 1n} ${at.getUTCFullYear()} ${blob}`,
          }),
        },
      ],
    }),
  },
  {
    name: "lazy tools",
    script: [calls("__lazy__tool__discovery__", { toolNames: ["pay"] }), calls("pay")],
    options: ({ tool }) => ({ tools: [tool("pay", undefined, { lazy: true })] }),
  },
  {
    name: "the tools of `mcp` clients",
    script: [calls("remote")],
    options: ({ tool }) => ({
      mcp: {
        clients: [
          {
            tools: async () => [tool("remote", undefined, { metadata: { mcp: { serverToolName: "remote" } } })],
            close: async () => {},
          },
        ],
      },
    }),
  },
  {
    name: "tools of the frontend",
    shows: /Rome/,
    script: [calls("locate")],
    decide: answers({ city: "Rome" }),
    options: () => ({ tools: [toolDefinition({ name: "locate", description: "Finds the user." })] }),
  },
  { name: "approvals", variant: "given", script: [calls("pay")], decide: answers({ approved: true }), options: paying },
  {
    name: "approvals",
    variant: "denied",
    script: [calls("pay")],
    decide: answers({ approved: false }),
    options: paying,
  },
  {
    name: "approvals",
    variant: "cancelled",
    script: [calls("pay")],
    decide: () => ({ status: "cancelled" }),
    options: paying,
  },
  {
    name: "approvals with `editedArgs`",
    // A browser's edit needs `allowUntrustedEdits`. The transcript has the call that the tool has got.
    shows: /pay \{\\"sum\\":90\}/,
    script: [calls("pay", { sum: 900 })],
    decide: answers({ approved: true, editedArgs: { sum: 90 } }),
    once: true,
    logs: /"name":"pay","args":"\{\\"sum\\":90\}"/,
    options: (kit) => ({ ...paying(kit), allowUntrustedEdits: true }),
  },
  {
    name: "`interrupts` of middleware",
    variant: "continue",
    script: [calls("pay")],
    decide: answers({ approved: true }),
    options: reviewing,
  },
  {
    name: "`interrupts` of middleware",
    variant: "cancel",
    script: [calls("pay")],
    decide: answers({ approved: false }),
    options: reviewing,
  },
  {
    name: "`agentLoopStrategy`",
    script: [calls("a"), calls("a", { n: 2 })],
    options: ({ tool }) => ({ tools: [tool("a")], agentLoopStrategy: maxIterations(2) }),
  },
  {
    name: "`context`",
    shows: /2 items/,
    script: [calls("add"), calls("add", { n: 2 })],
    options: ({ tool }) => ({
      context: { items: [] },
      tools: [tool("add", ({ n }, { context }) => `${context.items.push(n)} items`)],
    }),
  },
  {
    name: "middleware that changes the prompt",
    // The log keeps all messages.
    shows: /Turn 1/,
    rewrites: true,
    script: [calls("a")],
    options: ({ tool }) => ({
      tools: [tool("a")],
      middleware: [
        {
          onConfig: (/** @type {any} */ { phase, iteration }, /** @type {any} */ { messages }) =>
            phase === "beforeModel"
              ? { systemPrompts: [`Turn ${iteration}`], providerMessages: messages.slice(-2) }
              : undefined,
        },
      ],
    }),
  },
  {
    name: "middleware that changes, skips or stops a call",
    script: [calls("a"), calls("b")],
    options: ({ tool }) => ({
      tools: [tool("a"), tool("b")],
      middleware: [
        {
          onBeforeToolCall: (/** @type {any} */ _, /** @type {any} */ { toolName }) =>
            toolName === "a" ? { type: "transformArgs", args: { n: 9 } } : { type: "skip", result: { skipped: true } },
        },
      ],
    }),
  },
  {
    name: "middleware that changes, skips or stops a call",
    variant: "abort",
    once: true,
    shows: /plan/,
    script: [() => [...say("plan ", fresh()), ...call("a")]],
    options: ({ tool }) => ({
      tools: [tool("a")],
      middleware: [{ onGuardToolCall: () => ({ type: "abort", reason: "no" }) }],
    }),
  },
  {
    name: "`contentGuardMiddleware`",
    variant: "delta",
    shows: /\[gone\]/,
    script: [() => say("the secret", " is ", fresh())],
    options: guard("delta"),
  },
  {
    name: "`contentGuardMiddleware`",
    variant: "buffered",
    shows: /\[gone\]/,
    script: [() => say("it is the sec", "ret of the ", "answer ", fresh())],
    options: guard("buffered"),
  },
  {
    name: "`contentGuardMiddleware`",
    variant: "before a call",
    shows: /\[gone\]/,
    rewrites: true,
    script: [() => [...say("the secret", " of it, ", "and a sec", "ret"), ...call("a")]],
    options: (kit) => ({ ...guard("delta")(), tools: [kit.tool("a")] }),
  },
  {
    name: "`toolCacheMiddleware`",
    script: [calls("a"), calls("a")],
    options: ({ tool }) => ({ tools: [tool("a")], middleware: [toolCacheMiddleware()] }),
  },
  {
    name: "`retry`",
    script: [
      (tries) =>
        tries === 0 ? [{ type: "RUN_ERROR", message: "slow down", retryAfterMs: 1 }] : say("answer ", fresh()),
    ],
    options: () => ({ retry: { maxRetries: 1 } }),
  },
  {
    name: "the `outputSchema` of `chat`",
    instead: "Call such a `chat` in a step or a tool.",
    refused: /outputSchema/,
    options: () => ({ outputSchema: z.object({}) }),
  },
  {
    name: "`subagents`",
    instead: "Call the subagent's `chat` in a tool.",
    refused: /subagents/,
    options: () => ({ subagents: { agents: [] } }),
  },
];
