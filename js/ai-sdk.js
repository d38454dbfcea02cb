// runlog for the Vercel AI SDK. ai-sdk.d.ts describes these names.
export { agentEvents } from "./src/ai-sdk/agent-events.js";
