// The option `waitMs` of chats and routes. It limits the wait during an outage, but lets slow work go on.
import { threadPath } from "../../cluster/api-paths.js";
import { RunlogError } from "../../errors.js";
import { timeoutOf } from "../../options/value-checks.js";
import { settlesWithin, unlessAborted } from "../../platform/timers.js";
import { abortWith } from "../../platform/abort-signals.js";

/**
 * Runs `work`, and rejects with `unreachable` at most `waitMs` after runlog has stopped responding. Work can also be
 * slow because of a tool or an upload. So a small read of the thread tests whether runlog is down.
 * @template T
 * @param {import("../../types.js").Nodes} nodes
 * @param {string} threadId
 * @param {import("../../../ai-sdk.js").WaitOptions} options
 * @param {(signal: AbortSignal) => Promise<T>} work its signal aborts when nobody waits for it any more
 */
export async function unlessDown(nodes, threadId, { waitMs, signal }, work) {
  const ms = timeoutOf("waitMs", waitMs);
  const waitEnded = new AbortController();
  const unfollow = abortWith(signal, waitEnded);
  try {
    const result = unlessAborted(work(waitEnded.signal), waitEnded.signal);
    // In each round, the work gets the first half of `waitMs`. Then runlog gets the second half to respond to the read.
    while (ms !== undefined && !(await settlesWithin(result, ms / 2))) {
      const read = nodes.json(threadPath(threadId, "?messages=false&consistency=linearizable&limit=1"), {
        signal: waitEnded.signal,
        patienceMs: Infinity,
      });
      if (!(await settlesWithin(Promise.race([read, result]), ms / 2)))
        throw new RunlogError("unreachable", `runlog has not responded within ${ms} ms`);
    }
    return await result;
  } finally {
    unfollow();
    waitEnded.abort();
  }
}
