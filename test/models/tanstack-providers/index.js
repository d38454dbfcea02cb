// These adapters demand another version of @tanstack/ai than the adapters for OpenAI do. In a package of their own,
// they get the version that `npm install` gives their users.
export * as core from "@tanstack/ai";
export { createAnthropicChat } from "@tanstack/ai-anthropic";
export { createGeminiChat } from "@tanstack/ai-gemini";
export * as geminiTools from "@tanstack/ai-gemini/tools";
