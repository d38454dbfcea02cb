import { hookedCallOfCaller } from "../../usage/ai-sdk-hook.js";

/**
 * Returns a stub model with an empty reply. With it, the SDK makes a result without a request to the provider.
 * @param {any} model
 */
export function silentModel({ specificationVersion, provider, modelId }) {
  const stream = new ReadableStream({
    start(out) {
      out.enqueue({ type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } });
      out.close();
    },
  });
  const supportedUrls = { "*/*": [/^/] }; // so the SDK downloads no file
  const doStream = async () => {
    hookedCallOfCaller()?.giveUp();
    return { stream };
  };
  return { specificationVersion, provider, modelId, supportedUrls, doStream };
}
