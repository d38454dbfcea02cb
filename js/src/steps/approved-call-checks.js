// A person has approved the tool call refund({"euros":20}), and this run resumes that interrupt. The run must now
// execute exactly that call. An adapter gets it with `find`, and announces it with `expect`. Four things can go wrong:
//
//   unclear_decision        the decision is neither a yes nor a denial
//   edit_not_supported      the program passes messages in which the call has 200 euros
//   approved_call_skipped   the agent ends, and its framework has not executed the call
//   interrupt_outdated      the call cannot run any more, for example because its run was deleted
//
// Each of them fails the run. After the first three, the interrupt reopens.
import { hasTrustedEdits } from "../cluster/trusted-edits-check.js";
import { resolutionOf } from "../cluster/interrupt-call-lookup.js";
import { readThread } from "../cluster/thread-and-branch-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { outdatedApprovalError } from "../conversation/interrupts-and-decisions.js";
import { unclearDecisionError, verdictOf } from "../conversation/verdicts.js";
import { RunlogError, hasCode } from "../errors.js";
import { canonicalJson, tryParseJson } from "../json.js";
import { approvalMissingFrom, callsToExecute } from "./approved-call-lookup.js";
/** @import { History, HeldRun, Json, Nodes } from "../types.js" */
/** @import { ResumingRun } from "./approved-call-lookup.js" */

/**
 * @typedef {Object} ApprovedCall a call that the run has approved, and whose tool has no result yet
 * @property {string} id the call's id in the conversation
 * @property {string} name
 * @property {string} arguments as the approver saw them
 * @property {Array<{ name: string, arguments: string }>} logged the conversation's own versions of the call, which can
 *   differ from what the approver saw
 * @property {Json} interrupt
 * @property {unknown} [editedArgs] the arguments that the approver wants instead
 * @property {boolean} isClosed whether the call cannot run: the conversation lacks it, or has a denial as its result
 */

/**
 * Returns the value of a call's arguments, or their text if that is not JSON.
 * @param {string} args
 */
export const parseCallArguments = (args) => tryParseJson(args || "{}") ?? args;

/** Why an adapter does not apply an edit by default, for `rejectEditedArgs`. */
export const untrustedEditObstacle =
  "which may come from a browser. Send it with ask and the permission write, or give invoke the option allowUntrustedEdits.";

/**
 * Tracks the approved calls that a run must execute. An agent can have several loops, so a skipped call shows only at
 * the end of the agent.
 */
export class ApprovedCalls {
  #nodes;
  #heldRun;
  #halt;
  /**
   * The calls that the run must execute, by id.
   * @type {Map<string, ApprovedCall>}
   */
  #expected = new Map();
  /**
   * The ids of the calls that `check` takes as done, even if they are in `#expected`: they have a step, or the browser
   * or the host's own code executes them. The adapters add these ids.
   * @type {Set<string>}
   */
  settled = new Set();

  /**
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   * @param {AbortController} halt aborting it fails the run
   */
  constructor(nodes, heldRun, halt) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.#halt = halt;
  }

  /**
   * Returns the approved calls of a history. It throws if the interrupted run was deleted after the approval.
   * @param {History} history
   * @param {ResumingRun} run
   * @param {(interrupt: Json) => boolean} [isRequest] whether an interrupt asks for an approval
   * @returns {Promise<ApprovedCall[]>}
   */
  async find({ messages, interrupts }, run, isRequest = () => true) {
    if (approvalMissingFrom(interrupts, run)) {
      // The run approves an interrupt that the history lacks. The history has only the run's branch, so look in the
      // whole thread. If the interrupt is not there either, its run was deleted.
      const thread = await readThread(this.#nodes, this.#heldRun.threadId, this.#requestOptions);
      const outdated = approvalMissingFrom(thread.interrupts, run);
      if (outdated) throw this.fail(outdatedApprovalError(outdated.interruptId));
    }

    return callsToExecute({ messages, interrupts }, run, isRequest);
  }

  /**
   * Fails the run if its decision about one of these requests is neither a yes nor a denial.
   * @param {History["interrupts"]} requests interrupts that ask for an approval
   * @param {ResumingRun} run
   */
  checkClear(requests, run) {
    for (const request of requests) {
      const decision = resolutionOf(request, run);
      if (decision && verdictOf(decision) === "unclear") throw this.fail(unclearDecisionError(request.interruptId));
    }
  }

  /**
   * Records that the run must execute a call before it completes.
   * @param {ApprovedCall} call
   */
  expect(call) {
    this.#expected.set(call.id, call);
  }

  /**
   * Calls `run.history()` for an adapter. If that throws for an outdated approval, this also fails the run, so that the
   * agent cannot catch the error and go on.
   * @param {{ history(): Promise<History> }} run
   */
  historyOf(run) {
    return run.history().catch((error) => {
      if (hasCode(error, "interrupt_outdated")) this.fail(error);
      return Promise.reject(error);
    });
  }

  /**
   * Fails the run for a call that cannot run any more, and returns the error.
   * @param {ApprovedCall} call
   */
  reject({ interrupt }) {
    return this.fail(outdatedApprovalError(interrupt.id));
  }

  /**
   * An approver can edit the arguments of a call. This reports whether a credential with the permission `write` has
   * sent these edits itself, and has not only forwarded them for somebody else.
   */
  hasTrustedEdits() {
    return hasTrustedEdits(this.#nodes, this.#heldRun);
  }

  /**
   * Fails the run because the `editedArgs` of a decision cannot be applied, and returns the error.
   * @param {string} interruptId
   * @param {string} obstacle the end of the error's message
   */
  rejectEditedArgs(interruptId, obstacle) {
    const message = `The decision about the interrupt ${interruptId} has editedArgs, ${obstacle}`;
    return this.fail(new RunlogError("edit_not_supported", message));
  }

  /**
   * A program can pass its own messages to an adapter. This throws unless they have an approved call as the approver
   * saw it, or as the conversation has it. If they differ, the program may have lowered an amount, or a frontend may
   * have raised it. So neither version runs.
   * @param {ApprovedCall} call
   * @param {{ name: string, input: unknown }} given the call in the program's messages
   * @param {unknown[]} equivalentInputs other inputs to accept, such as the approved one after a schema has parsed it
   */
  checkGiven(call, { name, input }, equivalentInputs) {
    const versions = [call, ...call.logged];
    const allowedInputs = [...versions.map((version) => parseCallArguments(version.arguments)), ...equivalentInputs];
    const hasSameName = versions.some((version) => version.name === name);
    const equalsInput = (/** @type {unknown} */ allowed) =>
      allowed !== undefined && canonicalJson(allowed) === canonicalJson(input);
    if (hasSameName && allowedInputs.some(equalsInput)) return;
    const advice = `Leave the call as it is, and change its input in the tool. Then approve the interrupt ${call.interrupt.id} again, or cancel it.`;
    const message = `The messages of invoke change the approved call of ${call.name}. ${advice}`;
    throw this.fail(new RunlogError("edit_not_supported", message));
  }

  /**
   * Throws if the agent has ended without executing an expected call. It reads the conversation only if a call has no
   * step.
   * @param {(id: string) => boolean} isHandled whether a tool has run for a call, or a new interrupt is about it
   */
  async check(isHandled) {
    const remaining = [...this.#expected.values()].filter(({ id }) => !this.settled.has(id) && !isHandled(id));
    if (remaining.length === 0) return;
    /** @type {History} */
    const { messages } = await this.#nodes.json(
      runPath(this.#heldRun.runId, "/transcript?scope=branch&consistency=linearizable"),
      this.#requestOptions,
    );
    for (const { id, name, interrupt, isClosed } of remaining) {
      // The call is gone or has a denial as its result, so it could not have run.
      if (isClosed) throw outdatedApprovalError(interrupt.id);
      const hasResult = messages.some(({ toolCallId }) => toolCallId === id);
      if (hasResult) continue;
      const advice = `Give invoke that tool, and neither messages nor prompt. Then approve the interrupt ${interrupt.id} again, or cancel it.`;
      throw new RunlogError("approved_call_skipped", `The approved call of ${name} has not run. ${advice}`);
    }
  }

  /**
   * Fails the run even if the agent catches the error, and returns the error. No further step begins.
   * @param {unknown} error
   */
  fail(error) {
    this.#halt.abort(error);
    return error;
  }

  get #requestOptions() {
    return { signal: this.#heldRun.signal, patienceMs: Infinity };
  }
}
