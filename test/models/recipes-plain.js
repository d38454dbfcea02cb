// The agents of examples/recipes as a program without runlog has them. Each function takes the URL of a model, and
// returns a chat with `ask` and `decide`. A payment of more than 100 euros fails.
import { createOpenAI } from "@ai-sdk/openai";
import { Agent as MastraAgent } from "@mastra/core/agent";
import { Mastra } from "@mastra/core/mastra";
import { RequestContext } from "@mastra/core/request-context";
import { InMemoryStore } from "@mastra/core/storage";
import { createTool } from "@mastra/core/tools";
import { Memory } from "@mastra/memory";
import { Agent, OpenAIProvider, Runner, tool } from "@openai/agents";
import OpenAI from "openai";
import { z } from "zod";
import { apiKey } from "./libraries.js";

function pay(euros, tenant) {
  if (euros > 100) throw new Error("SECRET card declined");
  return `Paid ${euros} euros to ${tenant}, receipt KEY`;
}

export function plainMastra(baseURL) {
  const settings = {
    model: createOpenAI({ apiKey, baseURL })("gpt-5.5"),
    defaultOptions: { maxSteps: 20, providerOptions: { openai: { store: false } } },
  };
  const expert = new MastraAgent({ id: "expert", name: "expert", instructions: "You know the prices.", ...settings });
  const tools = {
    charge: createTool({
      id: "charge",
      description: "Charges the customer",
      inputSchema: z.object({ euros: z.number() }),
      requireApproval: true,
      execute: async ({ euros }, { requestContext }) => pay(euros, requestContext.get("tenant")),
    }),
    pricing: createTool({
      id: "pricing",
      description: "Finds a price",
      inputSchema: z.object({ question: z.string() }),
      execute: async ({ question }, { requestContext }) => (await expert.generate(question, { requestContext })).text,
    }),
  };
  const storage = new InMemoryStore();
  const memory = new Memory({
    storage,
    options: { lastMessages: 100, workingMemory: { enabled: true, scope: "thread" } },
  });
  const desk = new MastraAgent({
    id: "desk",
    name: "desk",
    instructions: "You serve customers.",
    ...settings,
    tools,
    memory,
  });
  new Mastra({ agents: { desk }, storage, logger: false });

  const options = () => ({
    requestContext: new RequestContext([["tenant", "acme"]]),
    memory: { thread: "t", resource: "r" },
  });
  let stream;
  return {
    async ask(text) {
      stream = await desk.stream(text, options());
      await stream.consumeStream();
    },
    async decide({ approved }) {
      stream = await desk[approved ? "approveToolCall" : "declineToolCall"]({ ...options(), runId: stream.runId });
      await stream.consumeStream();
    },
  };
}

export function plainOpenAIAgents(baseURL) {
  const modelProvider = new OpenAIProvider({ openAIClient: new OpenAI({ apiKey, baseURL }) });
  const runner = new Runner({ model: "gpt-5.5", modelProvider, tracingDisabled: true });
  const expert = new Agent({ name: "expert", instructions: "You know the prices." });
  const charge = tool({
    name: "charge",
    description: "Charges the customer",
    parameters: z.object({ euros: z.number() }),
    needsApproval: true,
    execute({ euros }, { context }) {
      const receipt = pay(euros, context.tenant);
      context.paid += euros;
      return receipt;
    },
  });
  const pricing = tool({
    name: "pricing",
    description: "Finds a price",
    parameters: z.object({ question: z.string() }),
    execute: async ({ question }, { context }) => (await runner.run(expert, question, { context })).finalOutput,
  });
  const instructions = ({ context }) => `You take payments. The customer has paid ${context.paid} euros.`;
  const billing = new Agent({ name: "billing", instructions, tools: [charge, pricing] });
  const desk = new Agent({ name: "desk", instructions: "You greet customers.", handoffs: [billing] });

  const context = { tenant: "acme", paid: 0 };
  let result = { lastAgent: desk, history: [] };
  return {
    async ask(content) {
      result = await runner.run(result.lastAgent, [...result.history, { role: "user", content }], {
        stream: true,
        context,
      });
      await result.completed;
    },
    async decide({ approved }) {
      result.state[approved ? "approve" : "reject"](result.interruptions[0]);
      result = await runner.run(desk, result.state, { stream: true });
      await result.completed;
    },
  };
}
