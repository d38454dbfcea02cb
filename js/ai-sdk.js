// runlog for the Vercel AI SDK. ai-sdk.d.ts describes these names.
export { agentEvents } from "./src/ai-sdk/ui-stream/ui-stream-to-ag-ui.js";
export { fromUIMessages } from "./src/ai-sdk/messages/from-ui-messages.js";
export { invoke } from "./src/ai-sdk/host/invoke.js";
export { toModelMessages } from "./src/ai-sdk/messages/to-model-messages.js";
export { chatResponse, resumeResponse, stopChat } from "./src/ai-sdk/routes/route-handlers.js";
export { answerOf } from "./src/ai-sdk/routes/saved-reply.js";
export { chatTransport } from "./src/ai-sdk/transport/chat-transport.js";
export { toUIMessages } from "./src/ai-sdk/messages/to-ui-messages.js";
