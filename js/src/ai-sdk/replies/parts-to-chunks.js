// `useChat` builds a reply only from the chunks of a stream. If it resumes a reply that several runs have written, it
// first needs the parts of the earlier runs. This file turns such finished parts back into chunks.
import { hasOutput, sameCall } from "../requests/frontend-decisions.js";

/**
 * Yields the chunks that build the parts which earlier runs have added to a reply.
 * @param {any[]} parts
 */
export function* earlierChunks(parts) {
  for (const part of parts) {
    const { type, id = "earlier", text, providerMetadata, citations } = part;
    if (type === "step-start") yield { type: "start-step" };
    else if (type === "text" || type === "reasoning")
      yield* [
        { type: `${type}-start`, id },
        { type: `${type}-delta`, id, delta: text },
        { type: `${type}-end`, id, providerMetadata, citations },
      ];
    // Parts such as files, sources and data have the same form as their chunks.
    else if (part.toolCallId === undefined) yield part;
    else yield* earlierCall(part);
  }
}

/**
 * Yields the results that the log has and the frontend's copy of a reply lacks. For example, an approved tool has paid,
 * and its run has failed. The app has saved the reply only before that, so a reloaded tab asks for the approval again.
 * @param {any[]} shown the parts of the frontend
 * @param {any[]} logged
 */
export function* missedResultChunks(shown, logged) {
  // A denial is no such result, because the user can still take it back.
  for (const part of logged.filter(hasOutput)) {
    const { toolCallId, state, approval } = sameCall(shown, part) ?? {};
    if (!state || state.startsWith("output")) continue;
    if (approval) yield { type: "tool-approval-response", approvalId: approval.id, approved: true };
    const { output, errorText, resultProviderMetadata: providerMetadata } = part;
    yield { type: `tool-${part.state}`, toolCallId, output, errorText, providerMetadata };
  }
}

/**
 * Yields the chunks that build one tool call, with its approval and its result.
 * @param {any} part
 */
function* earlierCall({
  type,
  callProviderMetadata,
  resultProviderMetadata,
  approval,
  state,
  input,
  output,
  errorText,
  ...call
}) {
  const { toolCallId, toolName = type.slice("tool-".length) } = call;
  const start = {
    ...call,
    toolName,
    dynamic: type === "dynamic-tool" || undefined,
    providerMetadata: callProviderMetadata,
  };
  // First the input. For a call with a result, `tool-input-available` would make the frontend run its tool again. So
  // the input of a failed call comes in `tool-input-error`, and that of another finished call comes as one delta.
  if (state === "output-error") {
    yield { ...start, type: "tool-input-start" };
    yield { ...start, type: "tool-input-error", input, errorText, providerMetadata: undefined };
  } else if (state.startsWith("output")) {
    yield { ...start, type: "tool-input-start" };
    yield { type: "tool-input-delta", toolCallId, inputTextDelta: JSON.stringify(input ?? {}) };
  } else {
    yield { ...start, type: "tool-input-available", input };
  }
  if (approval)
    yield {
      type: "tool-approval-request",
      toolCallId,
      approvalId: approval.id,
      signature: approval.signature,
      reason: approval.requestReason,
    };
  if (approval?.approved !== undefined)
    yield {
      type: "tool-approval-response",
      approvalId: approval.id,
      approved: approval.approved,
      reason: approval.reason,
    };
  if (state.startsWith("output"))
    yield { type: `tool-${state}`, toolCallId, output, errorText, providerMetadata: resultProviderMetadata };
}
