// The state of one `invoke`. The AI SDK calls the model and its tools in a loop, and durable-model.js and
// durable-tools.js make each of those calls a step.
//
// But the SDK also settles some tool calls without running a wrapped tool: it rejects invalid input, denies a call, or
// requests an approval. The log needs those outcomes, too. So this file reads the SDK's stream, stores each such result
// in a step, and turns approval requests into interrupts.
import { ChangeTracker } from "../../context/change-tracker.js";
import { mayRunField } from "../../conversation/cut-off-calls.js";
import { needsOf, withNeeds } from "../../conversation/interrupts-and-decisions.js";
import { callEvents, resultEvent } from "../../events.js";
import { canonicalJson, tryParseJson } from "../../json.js";
import { failedResultEvent } from "../../records/failed-tool-results.js";
import { textOf } from "../../steps/errors.js";
import { AgentLoopSteps } from "../../steps/agent-loop-steps.js";
import { encode } from "../../value-codec.js";
import { asSdkMetadata, sdkFieldsOf } from "../messages/event-metadata.js";
import { outputMetadata } from "../messages/tool-result-metadata.js";
import { HeldCalls } from "./held-calls.js";

/**
 * One execution of the SDK's loop. It stores what the SDK decides outside of model calls and tools.
 *
 * A tool call enters `#openCalls` when the SDK reports it, unless the provider executes it. It leaves in one of five
 * ways:
 *   1. Its tool runs. durable-tools.js calls `beginTool`, and the tool's step stores the result. If a hook can
 *      change that, held-calls.js stores it.
 *   2. It needs a person's approval. It moves to `#approvals`, and becomes an interrupt at the end of the stream.
 *   3. The SDK denies it. The reason waits in `#denials` until `deny` stores the result.
 *   4. The SDK gives it an outcome without our tool, for example for invalid input. `#handleOutcome` stores that.
 *   5. It is still open at `finish-step`. It gets an error result, unless its tool runs elsewhere.
 */
export class AgentLoop {
  /**
   * The last reply of the model whose step record is stored. durable-model.js sets it.
   * @type {import("./reply-recorder.js").Recorded}
   */
  lastReply = { parts: [], calls: {} };
  /**
   * The tool calls of the last reply that have no result, and wait for no approval. It maps ids to tool names.
   * @type {Map<string, string>}
   */
  #openCalls = new Map();
  /**
   * The interrupts for approvals, by id.
   * @type {Map<string, any>}
   */
  #approvals = new Map();
  /**
   * The reasons why the SDK has denied calls by itself, by call id.
   * @type {Map<string, string>}
   */
  #denials = new Map();
  /**
   * Resolves when the results that no tool has returned are in the log.
   * @type {Promise<unknown>}
   */
  resultsStored = Promise.resolve();
  /** The permission that a decision on an approval needs, from the option `approvalsNeed`. */
  #needs;
  /**
   * The calls that get their result from the step of a tool. A call leaves the set when the SDK reports its outcome.
   * @type {Set<string>}
   */
  #executed = new Set();
  /**
   * The ids of earlier tool calls that stay without a result. A new call must not reuse them, or it would replace the
   * earlier call in the transcript. invoke.js sets them, and the recorder of each reply avoids them.
   * @type {Set<string>}
   */
  takenIds = new Set();
  /**
   * For each call whose input an approver has edited, the events that write the new input to the log. By call id.
   * invoke.js sets them, and durable-tools.js writes them.
   * @type {Map<string, object[]>}
   */
  edits = new Map();
  /**
   * The tools that the SDK has.
   * @type {Record<string, any> | undefined}
   */
  tools;
  /**
   * The SDK's option of this name.
   * @type {unknown}
   */
  toolApproval;
  /**
   * The metadata of the approved calls that the loop begins with, by call id. invoke.js sets it.
   * @type {Map<string, Record<string, unknown> | undefined>}
   */
  approvedMetadata = new Map();
  /**
   * What the program's `repairToolCall` has thrown, by call id. The SDK quotes it in the call's error.
   * @type {Map<string, unknown>}
   */
  failedRepairs = new Map();
  #fallbackResults;
  /** Tracks the context objects, in which tools can keep values for later tools. */
  context = new ChangeTracker();
  /**
   * Whether the SDK has a timeout for single tools. If so, the abort of a tool's signal must not end the whole loop.
   * invoke.js and durable-options.js set it from the SDK's option `timeout`.
   */
  hasSdkToolTimeout = false;
  /**
   * Whether the model must not be called. That is so if this run only closes older interrupts, while the newest tool
   * call still waits for its approval. A reply of the model would close that call. invoke.js sets it.
   */
  isIdle = false;

  /**
   * @param {import("../../steps/scope.js").Scope} scope
   * @param {{ approvalsNeed?: unknown, toolTimeoutMs?: unknown, storeInstructions?: unknown }} options
   * @param {import("../../types.js").Execution} execution
   */
  constructor(scope, { approvalsNeed, ...options }, execution) {
    this.#fallbackResults = execution.fallbackResults;
    this.#needs = needsOf("approvalsNeed", approvalsNeed);
    this.scope = scope;
    this.steps = new AgentLoopSteps(scope, "The AI SDK", options);
    this.held = new HeldCalls(this.steps, execution, (write) => this.#awaitWrite(write));
  }

  /**
   * Returns the events that give a call of the last reply another name or input. It returns none if nothing changes.
   * @param {{ toolCallId: string, toolName: string, input: string }} call
   * @param {import("../messages/event-metadata.js").SdkFields} [extraFields]
   */
  changeOf({ toolCallId, toolName, input }, extraFields) {
    const { parts, calls } = this.lastReply;
    const original = parts.find((part) => part.type === "tool-call" && part.toolCallId === toolCallId);
    const before = normalizeInput(original?.input.trim() || "{}");
    const after = normalizeInput(input);
    if (!original || (original.toolName === toolName && before === after)) return [];
    const sdkFields = {
      ...sdkFieldsOf(calls[toolCallId]),
      dynamic: this.tools?.[toolName]?.type === "dynamic" || undefined,
      ...extraFields,
    };
    return callEvents({
      ...calls[toolCallId],
      metadata: { ...calls[toolCallId]?.metadata, ...asSdkMetadata(sdkFields) },
      toolCallId,
      toolCallName: toolName,
      args: input,
    });
  }

  /**
   * Returns the metadata of a call that the SDK executes.
   * @param {string} toolCallId
   */
  metadataOf(toolCallId) {
    return this.lastReply.calls?.[toolCallId]?.metadata ?? this.approvedMetadata.get(toolCallId);
  }

  /**
   * Notes that no tool of a reply has begun, so that a cancel does not warn the model about them. A function in the
   * options can take long to decide on an approval. An earlier host may have begun the tools of a stored reply.
   * @param {any[]} parts of a reply that this host has got from the provider
   */
  noteNewCalls(parts) {
    for (const { type, toolCallId, toolName, providerExecuted } of parts) {
      if (type === "tool-call" && !providerExecuted && this.tools?.[toolName]?.execute) this.#noteNotBegun(toolCallId);
    }
  }

  /** @param {string} toolCallId */
  #noteNotBegun(toolCallId) {
    if (this.metadataOf(toolCallId)?.[mayRunField] === "now") this.#fallbackResults.setUnapproved(toolCallId);
  }

  /**
   * Notes that the tool of a call begins. Its step stores the result, so the loop must not store it again.
   * @param {string} toolCallId
   */
  beginTool(toolCallId) {
    this.#executed.add(toolCallId);
    this.#fallbackResults.delete(toolCallId);
  }

  /**
   * Stores the result of a call that was not approved.
   * @param {string} toolCallId
   */
  deny(toolCallId) {
    this.#storeResult(toolCallId, { status: "denied", reason: this.#denials.get(toolCallId) }, { denied: true });
    this.#denials.delete(toolCallId);
  }

  /**
   * Reads the SDK's stream to its end, and throws its first error. Without an error, it adds the approval requests to
   * the interrupts with which the run will end.
   * @param {AsyncIterable<any>} parts
   */
  async follow(parts) {
    const errors = [];
    for await (const part of parts) {
      this.held.hooks.see(part);
      if (part.type === "error") errors.push(part.error);
      else if (part.type === "abort") errors.push(new Error(`the AI SDK has stopped: ${part.reason}`));
      else this.#handlePart(part);
    }
    await this.held.end();
    await this.resultsStored;
    if (errors.length > 0) throw errors[0];
    for (const interrupt of this.#approvals.values()) this.scope.note({ interrupt: withNeeds(interrupt, this.#needs) });
  }

  /** @param {any} part */
  #handlePart(part) {
    const toolCallId = part.toolCallId ?? part.toolCall?.toolCallId;
    switch (part.type) {
      case "tool-call":
        if (!part.providerExecuted) this.#openCalls.set(toolCallId, part.toolName);
        break;
      case "tool-approval-request":
        // The SDK decides an automatic request by itself, so only the others need an interrupt.
        if (!part.isAutomatic) this.#requestApproval(toolCallId, part);
        break;
      case "tool-approval-response":
        if (!part.approved) this.#denials.set(toolCallId, part.reason);
        break;
      case "tool-output-denied":
        this.deny(toolCallId);
        break;
      case "tool-error":
      case "tool-result":
        this.#handleOutcome(toolCallId, part);
        break;
      case "finish-step":
        this.#failUnexecutedCalls(part.finishReason);
        break;
      case "finish":
        this.scope.note({ metadata: { finishReason: part.finishReason } });
    }
  }

  /**
   * @param {string} toolCallId
   * @param {any} request
   */
  #requestApproval(toolCallId, request) {
    this.#approvals.set(request.approvalId, interruptFor(request));
    this.#openCalls.delete(toolCallId);
    // The interrupt is raised only after the other tools of the reply, so a cancel can come first.
    this.#noteNotBegun(toolCallId);
  }

  /**
   * Stores the outcome of a call, unless a step has stored it. An invalid call has no step. Neither has a call of a
   * tool that is built into the SDK, such as toolSearch.
   * @param {string} toolCallId
   * @param {any} part
   */
  #handleOutcome(toolCallId, part) {
    if (part.providerExecuted || part.preliminary) {
      // The model's step has stored the result of a provider's tool. A preliminary result is followed by a final one.
      this.#openCalls.delete(toolCallId);
    } else if (this.#executed.has(toolCallId)) {
      this.#executed.delete(toolCallId);
      this.held.report(part);
      this.#openCalls.delete(toolCallId);
    } else if (part.type === "tool-error" && this.failedRepairs.has(toolCallId)) {
      const { content, metadata } = failedResultEvent(toolCallId, this.failedRepairs.get(toolCallId));
      this.failedRepairs.delete(toolCallId);
      this.#storeResult(toolCallId, content, metadata, textOf(part.error));
    } else if (part.type === "tool-error") {
      this.#storeResult(toolCallId, textOf(part.error), { failed: true });
    } else {
      this.#storeResult(toolCallId, part.output, outputMetadata(part.output));
    }
  }

  /**
   * If a limit or a filter cuts a reply off, the SDK runs none of its tools. This gives those calls an error result.
   * @param {string} finishReason
   */
  #failUnexecutedCalls(finishReason) {
    for (const [id, name] of this.#openCalls) {
      // A tool without `execute` runs elsewhere, for example in the frontend, so its call stays open. A tool that has
      // begun gets its result from its step.
      if (!this.tools?.[name]?.execute || this.#executed.has(id)) continue;
      this.#storeResult(id, `The tool did not run, because the answer ended with "${finishReason}".`, { failed: true });
    }
    this.#openCalls.clear();
  }

  /**
   * Stores the result of a tool call in a step, and adds that write to `resultsStored`.
   * @param {string} toolCallId
   * @param {unknown} value
   * @param {Record<string, unknown> | undefined} metadata
   * @param {string} [toolError] what the model gets, if the result hides that
   */
  #storeResult(toolCallId, value, metadata, toolError) {
    this.#openCalls.delete(toolCallId);
    const stored = this.steps
      .step(`result:${toolCallId}`, (attempt) => {
        attempt.emit(resultEvent(toolCallId, value, metadata));
        attempt.toolError = toolError;
      })
      .then(() => this.#fallbackResults.delete(toolCallId));
    // The log rejects this result only if the call has one already, so a failure does not matter.
    this.#awaitWrite(stored);
  }

  /** @param {Promise<unknown>} write */
  #awaitWrite(write) {
    this.resultsStored = Promise.allSettled([this.resultsStored, write]);
  }
}

/**
 * Returns the input of a call in a form that can be compared. Invalid JSON stays as it is.
 * @param {string} text
 */
function normalizeInput(text) {
  const value = tryParseJson(text);
  return value === undefined ? text : canonicalJson(value);
}

/**
 * Returns the interrupt for an approval request. The SDK generates a new approval id on each host, so the interrupt is
 * written only with RUN_FINISHED, and not in a step.
 * @param {any} request
 */
const interruptFor = ({ approvalId, toolCall: { toolCallId, input }, reason, signature }) => ({
  id: approvalId,
  reason: "tool_approval",
  toolCallId,
  message: reason,
  metadata: asSdkMetadata({ signature, input: JSON.parse(encode(input).json) }),
});
