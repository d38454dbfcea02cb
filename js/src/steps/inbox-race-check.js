// An inbox takes the user messages that are queued behind a run, and that cannot be undone. Here it can lose a race:
//
//   await Promise.race([run.inbox("reply", { waitMs: Infinity }), run.sleep("timeout", 60_000)]);
//
// If the sleep wins, nobody would read a message that the inbox takes later. A host cannot see such a race. So an inbox
// that waits beside another step needs a signal, with which the agent says how long it listens.
//
// The exception is an agent that has called children, and polls for messages until they have ended:
//
//   while (childrenWork) read(await run.inbox("corrections", { waitMs: 2000 }));
//
// Once a child has ended, that inbox leaves the messages in the queue. That is safe in a race, and a loop gets them in
// its next round. A long wait would return an empty list far too early, so it needs a signal, too.
/** @import { StepCall } from "../types.js" */

/** An inbox that waits for at most this time only polls. */
export const longestPollMs = 5000;

/** Watches the open steps of one scope, which is the agent or the function of a step. */
export class InboxRaceCheck {
  /** @type {Set<StepCall>} */
  #open = new Set();
  /**
   * The open inbox that waits without a signal.
   * @type {StepCall | undefined}
   */
  #inbox;

  /**
   * Counts a step as open. It returns an error instead if an inbox without a signal would then wait beside a step.
   * @param {StepCall} stepCall
   */
  begin(stepCall) {
    if (this.#inbox) return needsSignalError(this.#inbox, stepCall);
    if (waitsWithoutSignal(stepCall)) {
      const other = [...this.#open].find((open) => !mayStayOpenBeside(stepCall, open));
      if (other) return needsSignalError(stepCall, other);
      this.#inbox = stepCall;
    }
    this.#open.add(stepCall);
    return undefined;
  }

  /**
   * Call this before the agent learns of the step's end.
   * @param {StepCall} stepCall
   */
  end(stepCall) {
    this.#open.delete(stepCall);
    if (stepCall === this.#inbox) this.#inbox = undefined;
    else if (this.#inbox && stepCall.awaited?.call) this.#inbox.mayHaveLost = true;
  }
}

/**
 * Reports whether a step is an inbox that waits without a signal. One that has ended on an earlier host does not count,
 * because it takes no further message.
 * @param {StepCall} stepCall
 */
function waitsWithoutSignal({ awaited, scope, name }) {
  if (!awaited?.inbox || awaited.signal || awaited.until === undefined) return false;
  return !scope.past.recordOf(name) && !scope.past.isCancelled(name);
}

/**
 * @param {StepCall} inbox
 * @param {StepCall} other was called before it
 */
function mayStayOpenBeside(inbox, other) {
  // The agent has got the rejection of an aborted inbox already.
  if (other.awaited?.signal?.aborted) return true;
  return Boolean(inbox.awaited?.polls && other.awaited?.call);
}

/** @type {(inbox: StepCall, other: StepCall) => TypeError} */
const needsSignalError = (inbox, other) =>
  new TypeError(
    `runlog: the inbox ${inbox.name} waits beside the step ${other.name}, so it could take a message that nobody reads. Give it the option signal, and abort that when the agent stops listening. With run.signal, it listens until the agent ends`,
  );
