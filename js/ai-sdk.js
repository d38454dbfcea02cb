// runlog for the Vercel AI SDK. ai-sdk.d.ts describes these names.
export { agentEvents } from "./src/ai-sdk/ui-stream-to-ag-ui.js";
export { fromUIMessages } from "./src/ai-sdk/from-ui-messages.js";
export { invoke } from "./src/ai-sdk/invoke.js";
export { toModelMessages } from "./src/ai-sdk/to-model-messages.js";
export { chatResponse, resumeResponse, stopChat } from "./src/ai-sdk/route-handlers.js";
export { answerOf } from "./src/ai-sdk/saved-reply.js";
export { chatTransport } from "./src/ai-sdk/chat-transport.js";
export { toUIMessages } from "./src/ai-sdk/to-ui-messages.js";
