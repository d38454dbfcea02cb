// Implements `ask`, which creates a run that waits until a host claims it. The request has an idempotency key, so a
// retry creates no second run.
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { isTransient } from "../cluster/request-failures.js";
import { decisionsIn } from "../conversation/interrupts-and-decisions.js";
import { hasCode } from "../errors.js";
import {
  flagOf,
  limitOf,
  priorityOf,
  retentionOf,
  timeOfDate,
  timeoutOf,
  optionError,
} from "../options/value-checks.js";
import { digest } from "../platform/digest.js";
import { hasSecureRandom, randomUUID } from "../platform/random-ids.js";
import { checkJsonLoss } from "../value-codec.js";
import { agentOf, isDeclared } from "./typed-agent.js";
import { attachmentsOf, checkAttachments, withLargestAttachment } from "./attachment-size-check.js";
/** @import { Client, AgentOrName } from "../types.js" */

/** @typedef {import("../../index.js").AskOptions<AgentOrName>} AskOptions */

/** A smaller `startAt` is a delay or a time in seconds by mistake. As milliseconds, this is in 1973. */
const earliestStartMs = 1e11;

/**
 * Creates a run without a host.
 * @param {Client} log
 * @param {object} input
 * @param {AskOptions} options
 */
export async function ask(log, input, { key: given, signal, ...options }) {
  const { _nodes: nodes, _tenant: tenant } = log;

  // Check the arguments.
  const chosenKey = keyOf(given);
  if (isDeclared(input)) throw new TypeError("runlog: give the agent as an option, as in ask(input, { agent })");
  checkJsonLoss("the input of ask", input);
  const attachments = attachmentsOf(input);
  checkAttachments(attachments);
  const waitOptions = waitOptionsOf(options);
  const timeoutMs = timeoutOf("timeoutMs", options.timeoutMs);
  const retainMs = retentionOf(options.retainMs);
  const keepWaiting = flagOf("keepWaiting", options.keepWaiting);
  const priority = priorityOf(options.priority);
  const independent = independenceOf(input, options);

  const fields = tenant.sent({ ...options, ...waitOptions, timeoutMs, retainMs, keepWaiting, priority, independent });
  const key = chosenKey ?? (await defaultKey(fields, input));
  // Usually the cluster chooses the id. `newRun` returns one only if the client must add the tenant's prefix itself.
  fields.runId ??= await tenant.newRun(options.threadId, key, signal);
  // Cache the attachments, so that this client need not download them when it reads the thread.
  if (attachments.length > 0) {
    const contents = attachments.map(({ base64 }) => base64);
    await conversationCacheOf(nodes).addAttachments(fields.threadId, contents);
  }
  const { runId, threadId } = await nodes
    .json("/v1/runs", {
      method: "POST",
      headers: { "Idempotency-Key": key },
      json: { input, ...fields },
      signal,
      sendsClock: waitOptions.startAt !== undefined, // so that the node can convert `startAt` to its own clock
      repeat: (failure) => isTransient(failure) && failure.code !== "queue_full",
    })
    .catch((error) => Promise.reject(hasCode(error, "too_large") ? withLargestAttachment(error, attachments) : error));
  return tenant.received({ runId, threadId });
}

/**
 * Calls `ask` for a chat, whose key stands for one request of the user. The chat computes the input from the thread,
 * which the first attempt has changed. So a repeated request gets the first run, also if its input differs.
 * @param {Client} log
 * @param {object} input
 * @param {import("../types.js").AskOptions} options
 * @returns {ReturnType<Client["ask"]>}
 */
export function askInChat(log, input, options) {
  return log.ask(input, options).catch((error) => {
    if (!hasCode(error, "key_conflict")) throw error;
    const { _tenant: tenant } = log;
    const runId = error.problem?.runId;
    // A run without a thread begins one with its own id.
    return tenant.received({ runId, threadId: tenant.inCluster(options.threadId) ?? runId });
  });
}

/**
 * Calls `askInChat` for a frontend. Its ticket (a short-lived credential) can allow only one value of `onBusy`. If the node
 * rejects the given value, this sends the request again without it, so that the ticket's value applies.
 * @param {Client} log
 * @param {object} input
 * @param {import("../types.js").AskOptions} options
 */
export function askAsAllowed(log, input, options) {
  return askInChat(log, input, options).catch((error) => {
    if (hasCode(error, "forbidden") && error.problem?.member === "onBusy")
      return askInChat(log, input, { ...options, onBusy: undefined });
    throw error;
  });
}

/**
 * Returns whether a new branch is an independent job, and not an edit of the chat's first message. Only an edit has a
 * reason to stop the open run, or to decide on the interrupts of other branches.
 * @param {object} input
 * @param {AskOptions} options
 */
function independenceOf(input, { newBranch, independent, onBusy }) {
  const isJob = flagOf("independent", independent);
  if (newBranch) return independent ?? (onBusy !== "interrupt" && decisionsIn(input).length === 0);
  if (isJob) throw new TypeError("runlog: the option independent needs newBranch: true");
  return undefined;
}

/**
 * Returns the idempotency key that the caller has chosen. `null` means absent.
 * @param {any} key
 */
function keyOf(key) {
  if (key === undefined || key === null) return undefined;
  if (key === "") throw new TypeError("runlog: the key of ask is empty. Give it a value, or leave it out");
  // Different values of these kinds give the same string, such as "[object Object]". All calls would then share one
  // run.
  if (Number.isNaN(key) || typeof key === "function" || /^\[object \w+\]$/.test(String(key)))
    throw optionError("key", "a string", key);
  return String(key);
}

/**
 * Returns the idempotency key of a call that has none.
 * @param {{ runId?: string, threadId?: string }} fields
 * @param {object} input
 */
function defaultKey({ runId, threadId }, input) {
  // A key counts only together with the run's id. So calls with one id repeat each other, and must have one input.
  if (runId) return "runId";
  return hasSecureRandom() ? randomUUID() : weakKey(threadId ?? input);
}

/**
 * Returns a key without a secure source of random numbers. The id of the run follows from its key, and a repeated key
 * returns that run. So the key also depends on the request: another user who draws or predicts the same numbers gets
 * another run.
 * @param {string | object} subject the id of the thread, or the input of a run that begins its own thread
 */
const weakKey = (subject) => digest(JSON.stringify([randomUUID(), subject]));

/**
 * Returns the fields that say for which host and for how long a run waits. `null` means absent.
 * @param {AskOptions} options
 */
function waitOptionsOf({ agent, startAt, limit, onBusy }) {
  if (onBusy && !["allow", "reject", "enqueue", "interrupt"].includes(onBusy))
    throw optionError("onBusy", '"allow", "reject", "enqueue" or "interrupt"', onBusy);
  return { agent: agentOf(agent), startAt: timeOf(startAt ?? undefined), limit: limitOf(limit ?? undefined) };
}

/** @param {AskOptions["startAt"]} startAt */
function timeOf(startAt) {
  if (startAt === undefined) return undefined;
  const ms = startAt instanceof Date ? timeOfDate(startAt) : startAt;
  if (!Number.isFinite(ms) || ms < 0)
    throw optionError("startAt", "a Date, or a number of milliseconds since 1970", startAt);
  // 0 and 1 are allowed. They are long past, so the run can start at once.
  if (ms > 1 && ms < earliestStartMs)
    throw optionError("startAt", "a time in milliseconds such as Date.now() + delay", startAt);
  return Math.ceil(ms);
}
