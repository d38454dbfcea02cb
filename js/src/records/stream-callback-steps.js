// A step can stream, as a model call does, and a callback of that stream can call further steps. A stored result does
// not stream. So on a new host the callback does not run, and the replay must not wait for its steps.
//
// The records do not say who has called a step. This file infers it from the recorded order:
//
//   call model#1     streams
//   call save#1      may be from a callback, because the stream is open
//   result model#1
//   call save#2      may be from a slow callback, because it has the name of such a step
//   call charge#1    is not
//   call model#2     the next stream with the same name ends the search
import { withoutNumber } from "./step-record.js";
/** @import { Entry, Recorded } from "./recorded-order.js" */

/**
 * Sets `mayBeFromCallback` on the steps that the callbacks of a streaming step may have called.
 * @param {Entry[]} entries
 * @param {Recorded} streaming
 */
export function markCallbackSteps(entries, streaming) {
  const callbackNames = new Set();
  let hasStreamEnded = false;
  for (let index = streaming.callIndex + 1; index < entries.length; index++) {
    const { isCall, step } = entries[index];
    // The loop begins after the call of the streaming step, so its only further entry is its result.
    hasStreamEnded ||= step === streaming;
    if (!isCall) continue;
    const name = withoutNumber(step.name);
    if (hasStreamEnded && name === withoutNumber(streaming.name)) return;
    if (!hasStreamEnded) callbackNames.add(name);
    if (callbackNames.has(name)) step.mayBeFromCallback = true;
  }
}
