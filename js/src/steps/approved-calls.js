// The run of an adapter executes each approved call as the asking run has stored it. Otherwise it fails, and the interrupt reopens.
import { callIn, resolutionOf } from "../cluster/asked-calls.js";
import { readThread } from "../cluster/history.js";
import { runPath } from "../cluster/nodes.js";
import { approves, outdatedApproval, refuses } from "../conversation/questions.js";
import { RunlogError } from "../error.js";
import { warnOnce } from "../warnings.js";
/** @import { History, Hold, Json, Nodes } from "../types.js" */

/**
 * @typedef {Object} ApprovedCall a call that the run has approved, and whose tool has no result yet
 * @property {string} id in the conversation
 * @property {string} name
 * @property {string} arguments as the approver saw them
 * @property {Json} interrupt
 * @property {unknown} [editedArgs]
 * @property {boolean} isClosed whether the conversation has lost the call, or has gone on after a denial
 */

/** ApprovedCalls knows the approved calls that a run must execute. An agent can have several loops, so only its end can tell. */
export class ApprovedCalls {
  #nodes;
  #hold;
  /** By their ids. @type {Map<string, ApprovedCall>} */
  #expected = new Map();
  /** The ids of the calls that have a step, or that are left to the browser or to the host's own code. @type {Set<string>} */
  settled = new Set();

  /**
   * @param {Nodes} nodes
   * @param {Hold} hold
   */
  constructor(nodes, hold) {
    this.#nodes = nodes;
    this.#hold = hold;
  }

  /**
   * find returns the approved calls of a history. It throws if the run that asked was deleted after the approval.
   * @param {History} history
   * @param {Parameters<typeof resolutionOf>[1]} run
   * @param {{ isRequest?: (interrupt: Json) => boolean, isYes?: (payload: any) => boolean }} framework what it takes for an approval
   * @returns {Promise<ApprovedCall[]>}
   */
  async find({ messages, interrupts }, run, { isRequest = () => true, isYes = approves }) {
    const lackedBy = (/** @type {Json[]} */ known) =>
      run.resume.find(({ interruptId, status, payload }) => status === "resolved" && isYes(payload) && !known.some((asked) => asked.interruptId === interruptId));
    const deleted = lackedBy(interrupts) && lackedBy((await readThread(this.#nodes, this.#hold.threadId, this.#init)).interrupts);
    if (deleted) throw outdatedApproval(deleted.interruptId);
    return interrupts.flatMap((asked) => {
      const { interrupt, toolCall } = asked, { payload } = resolutionOf(asked, run) ?? {};
      if (!toolCall || !isRequest(interrupt) || refuses(payload)) return [];
      const call = callIn(messages, interrupt.toolCallId), id = call?.id ?? interrupt.toolCallId;
      const result = messages.findLast(({ toolCallId }) => toolCallId === id);
      if (result && !result.metadata?.denied) return [];
      if (isYes(payload)) return [{ ...toolCall, id, interrupt, editedArgs: payload.editedArgs ?? undefined, isClosed: !call || result !== undefined }];
      warnOnce('a decision is neither an approval nor a denial, so its tool does not run. Send the payload {"approved": true} or {"approved": false}');
      return [];
    });
  }

  /** expect says that the run must not complete without a call. @param {ApprovedCall} call */
  expect(call) {
    this.#expected.set(call.id, call);
  }

  /** reject returns the error for a call that cannot run any more. The run fails even if the agent catches it. @param {ApprovedCall} call */
  reject(call) {
    this.expect({ ...call, isClosed: true });
    return outdatedApproval(call.interrupt.id);
  }

  /**
   * check throws if an expected call has neither a step nor a result. Usually each has a step, and it reads nothing.
   * @param {(id: string) => boolean} isTaken whether a tool or a new interrupt has taken a call
   */
  async check(isTaken) {
    const left = [...this.#expected.values()].filter(({ id }) => !this.settled.has(id) && !isTaken(id));
    if (left.length === 0) return;
    /** @type {History} */
    const { messages } = await this.#nodes.json(runPath(this.#hold.runId, "/transcript?scope=branch&consistency=linearizable"), this.#init);
    for (const { id, name, interrupt, isClosed } of left) {
      if (isClosed) throw outdatedApproval(interrupt.id);
      if (messages.some(({ toolCallId }) => toolCallId === id)) continue;
      const advice = `Give invoke that tool, and neither messages nor prompt. Then approve the interrupt ${interrupt.id} again, or cancel it.`;
      throw new RunlogError("approved_call_skipped", `The approved call of ${name} has not run. ${advice}`);
    }
  }

  get #init() {
    return { signal: this.#hold.signal, patienceMs: Infinity };
  }
}
