// The log has a tool call, its approval and its result as three things: a call, an interrupt and a tool message. A UI
// message of the AI SDK has one part for all of them. This file builds that part. Its `state` is:
//
//   input-available       no result, and no interrupt
//   approval-requested    no result, and a pending interrupt
//   approval-responded    no result, and an interrupt that is no longer pending
//   output-available, output-error or output-denied, as the result says
import { verdictOf } from "../../conversation/verdicts.js";
import { findCall } from "../../conversation/tool-call-ids.js";
import { tryParseJson } from "../../json.js";
import { sdkFieldsOf } from "./event-metadata.js";
import { noResultText, resultState } from "./tool-result-metadata.js";
import { defined } from "./ui-message-parts.js";
/** @import { History } from "../../types.js" */

/** Knows the result and the approval of each call of a conversation. */
export class CallOutcomes {
  #results;
  /** @type {Map<string | undefined, History["interrupts"][number]>} */
  #interrupts = new Map();

  /**
   * @param {History["messages"]} messages
   * @param {History["interrupts"]} interrupts
   */
  constructor(messages, interrupts) {
    this.#results = new Map(
      messages.filter(({ role }) => role === "tool").map((message) => [message.toolCallId, message]),
    );
    const ids = messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id);
    for (const entry of interrupts) {
      if (entry.interrupt?.toolCallId) this.#interrupts.set(findCall(ids, entry.interrupt.toolCallId), entry);
    }
  }

  /**
   * Returns the UI part for a tool call, with its approval and its result.
   * @param {any} call
   */
  partOf(call) {
    const {
      id: toolCallId,
      function: { name, arguments: args },
    } = call;
    const {
      providerMetadata,
      providerExecuted = call.metadata?.providerTool,
      dynamic,
      title,
      toolMetadata,
    } = sdkFieldsOf(call);
    const result = this.#results.get(toolCallId);
    const entry = this.#interrupts.get(toolCallId);

    // A tool's schema can transform the arguments that the model has sent. The interrupt's metadata then has both
    // versions: `inputSchemaInput` as sent, and `input` as transformed. If an approver has edited the call, that
    // metadata is ignored, and the part shows the arguments of the call.
    const sent = tryParseJson(args) ?? {};
    const { input = sent, inputSchemaInput = sent } = sdkFieldsOf(call).edited ? {} : sdkFieldsOf(entry?.interrupt);
    const isTransformed = entry && JSON.stringify(input) !== JSON.stringify(inputSchemaInput);
    const approval = entry && approvalOf(entry, isTransformed ? inputSchemaInput : undefined);
    return {
      ...(dynamic ? { type: "dynamic-tool", toolName: name } : { type: `tool-${name}` }),
      toolCallId,
      input,
      providerExecuted,
      title,
      toolMetadata,
      callProviderMetadata: providerMetadata,
      resultProviderMetadata: sdkFieldsOf(result).providerMetadata,
      ...outcomeFields(toolCallId, approval, result),
    };
  }
}

/**
 * Returns the fields of a part that depend on the outcome of its call.
 * @param {string} toolCallId
 * @param {ReturnType<typeof approvalOf> | undefined} approval
 * @param {any} result
 */
function outcomeFields(toolCallId, approval, result) {
  if (!result) return { approval, state: stateWithoutResult(approval) };
  const outcome = resultState(result);
  if (outcome.state !== "output-denied") return { ...outcome, approval: approval?.approved ? approval : undefined };
  // A denied call always needs an `approval`. If it had no interrupt, the approval gets the id of the call.
  const reason = approval?.reason ?? tryParseJson(result.content)?.reason;
  return { ...outcome, approval: defined({ id: toolCallId, ...approval, approved: false, reason }) };
}

/** @param {object | undefined} approval */
function stateWithoutResult(approval) {
  if (!approval) return "input-available";
  return "approved" in approval ? "approval-responded" : "approval-requested";
}

/**
 * Returns the `approval` field of a part, from the interrupt about its call.
 * @param {History["interrupts"][number]} asked
 * @param {unknown} inputSchemaInput what the model has sent, if the schema of the tool has changed it
 * @returns {{ id: string, approved?: boolean, reason?: string }}
 */
function approvalOf({ interruptId, interrupt, status, response }, inputSchemaInput) {
  const payload = /** @type {any} */ (response);
  const decision = status !== "pending" && {
    approved: verdictOf({ status, payload }) === "approved",
    reason: payload?.reason,
  };
  return defined({
    id: interruptId,
    requestReason: interrupt.message,
    signature: sdkFieldsOf(interrupt).signature,
    inputSchemaInput,
    ...decision,
  });
}

/**
 * Gives a final state to the part of a call that waits for nothing. That state is `output-denied` if
 * the call has asked for an approval and has not got it, and otherwise `output-error`.
 *
 * These parts stay as they are: one that is no call, one that has a result, and a call that the provider executes and
 * nobody has denied. The result of that call can still come in a later model call.
 * @param {any} part
 */
export function withFinalState(part) {
  const { toolCallId, state, approval, providerExecuted } = part;
  if (toolCallId === undefined || state.startsWith("output") || (providerExecuted && approval?.approved !== false))
    return part;
  if (approval && !approval.approved)
    return { ...part, state: "output-denied", approval: { ...approval, approved: false } };
  return { ...part, state: "output-error", errorText: noResultText };
}
