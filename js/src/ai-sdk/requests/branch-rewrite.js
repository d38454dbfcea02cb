// The log is append-only. So if a frontend edits or removes earlier messages, the conversation continues on a new
// branch. This file finds the point at which that branch begins, and the messages that its first run must bring.
//
// Three forms of a conversation occur here: `branch` has the AG-UI messages of the log, `logged` has the same as UI
// messages of the AI SDK, and `wanted` has the UI messages after the frontend's edits. A branch point is the option of
// `ask` that says where the new run attaches: after a parent run, or at the start of the thread.
import { branchPointFor } from "../../cluster/branch-point.js";
import { fromUIMessage, resultOf } from "../messages/from-ui-messages.js";
import { sdkFieldsOf, asSdkMetadata } from "../messages/event-metadata.js";
import { sourcedMessages } from "../messages/to-ui-messages.js";
/** @import { Branch, Nodes, Thread } from "../../types.js" */
/** @import { BranchPoint } from "../../cluster/branch-point.js" */

/** Turns a branch of a thread into the conversation that a frontend wants. */
export class BranchRewrite {
  #nodes;
  #thread;
  /**
   * The messages of the log for each UI message.
   * @type {Map<any, any[]>}
   */
  #sources;

  /**
   * @param {Nodes} nodes
   * @param {Thread} thread
   * @param {Branch} branch it can lack older turns. Those stay as they are
   */
  constructor(nodes, thread, branch) {
    this.#nodes = nodes;
    this.#thread = thread;
    this.branch = branch;
    this.#sources = sourcedMessages(branch);
    /** The branch as UI messages. */
    this.logged = [...this.#sources.keys()];
  }

  /**
   * Returns the input messages of the run that makes the conversation equal to `wanted`, and its branch point.
   * There is no branch point if the run only adds to the branch.
   *
   * For example, run 1 has the user message u1 and its reply a1, and run 2 has u2 and a2:
   *
   *   wanted            branchPoint          messages
   *   u1 a1 u2 a2 u3    none                 u3
   *   u1 a1 u2'         after run 1          u2'
   *   u1 a1' u2 a2      start of a branch    u1 a1' u2 a2
   *
   * In the last line, u1 is unchanged, but it is in the same run as a1. A branch can begin only at the end of a run, so
   * u1 is sent again.
   * @param {any[]} wanted UI messages. Those that stay are the objects of `logged`
   * @returns {Promise<{ messages: any[], branchPoint?: BranchPoint }>}
   */
  async to(wanted) {
    const firstChange = this.logged.findIndex((message, i) => message !== wanted[i]);
    if (firstChange < 0) return { messages: wanted.slice(this.logged.length).flatMap(fromUIMessage) };
    const kept = wanted.slice(0, firstChange).flatMap((message) => this.#sources.get(message) ?? []);
    // The new run must bring the kept messages that come after the branch point again.
    const { point: branchPoint, missing } = await branchPointFor(this.#nodes, this.#thread, this.branch, kept);
    return {
      branchPoint,
      messages: [...missing, ...wanted.slice(firstChange).flatMap((message) => this.#copy(message))],
    };
  }

  /**
   * Returns the AG-UI messages that copy a UI message to the new branch. The id of a reply normally comes from its user
   * message. And that a tool call was denied is normally known from its interrupt. The new branch may lack both, so the
   * copy stores the id in its metadata, and has a tool result for each call that was not approved.
   * @param {any} message
   */
  #copy(message) {
    const sources = this.#sources.get(message);
    if (!sources || message.role !== "assistant") return sources ?? fromUIMessage(message);
    const denied = message.parts.filter(
      (/** @type {any} */ { toolCallId, approval }) =>
        approval && approval.approved !== true && !sources.some((source) => source.toolCallId === toolCallId),
    );
    const withReplyId = (/** @type {any} */ source) => {
      if (source.role === "tool") return source;
      return {
        ...source,
        metadata: { ...source.metadata, ...asSdkMetadata({ ...sdkFieldsOf(source), answer: message.id }) },
      };
    };
    return [...sources.map(withReplyId), ...denied.flatMap(resultOf)];
  }
}
