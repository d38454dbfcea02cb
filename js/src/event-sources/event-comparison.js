// After a takeover, an agent that returns events sends them all again, and the host compares this replay with the log.
// Some fields may differ, such as timestamps, or a default that only one side spells out. This file decides whether a
// replayed event equals a stored event. The server has the same table, in event/alignment/event_comparison.go.
// It also makes the error for a difference.
import { RunlogError } from "../errors.js";
import { canonicalJson } from "../json.js";

/**
 * @typedef {Object} Field how one field is compared
 * @property {unknown} [absent] the default, which an absent field stands for
 * @property {boolean} [optional] the field may be missing in the replay
 * @property {boolean} [null] null is a value, and does not mean that the field is absent
 * @property {boolean} [id] an id that a program may create anew each time it runs
 */

// The rules for single fields: `equal` has no special case, and `id` is for an id that a program may create anew.
/** @type {Field} */
const equal = {};
/** @type {Field} */
const id = { id: true };
/** `runId` and `threadId`, which an event may omit. */
const run = { id: true, optional: true };
// Groups of fields that many types share.
const subagent = { subagentRunId: id };
const message = { messageId: id };
const call = { toolCallId: id };
const metadata = { metadata: equal };
/** The rule for `outcome`: an event without one means a success. */
const success = { absent: { type: "success" } };

/**
 * The fields that must be equal, by type. Others, such as `timestamp`, are ignored. The deltas of texts and of
 * arguments are not in the table, because a replay may divide them differently.
 * @type {Record<string, Record<string, Field>>}
 */
const compared = {
  RUN_STARTED: {
    threadId: run,
    runId: run,
    parentRunId: { optional: true },
    "input.messages": { absent: [], optional: true },
    "input.resume": { absent: [], optional: true },
  },
  RUN_FINISHED: { threadId: run, runId: run, outcome: success, result: equal },
  RUN_ERROR: { message: equal, code: equal },
  STEP_STARTED: { stepName: equal, ...subagent },
  STEP_FINISHED: { stepName: equal, ...subagent },
  TEXT_MESSAGE_START: { ...message, role: { absent: "assistant" }, name: equal, ...subagent, ...metadata },
  TEXT_MESSAGE_END: { ...message, ...subagent, ...metadata },
  TEXT_MESSAGE_CHUNK: { ...message, role: { absent: "assistant" }, name: equal, ...subagent },
  TOOL_CALL_START: { ...call, toolCallName: equal, parentMessageId: id, ...subagent, ...metadata },
  TOOL_CALL_END: { ...call, ...subagent, ...metadata },
  TOOL_CALL_CHUNK: { ...call, toolCallName: equal, parentMessageId: id, ...subagent },
  TOOL_CALL_RESULT: { ...call, ...message, content: equal, role: { absent: "tool" }, ...subagent, ...metadata },
  STATE_SNAPSHOT: { snapshot: { null: true }, ...subagent },
  STATE_DELTA: { delta: equal, ...subagent },
  MESSAGES_SNAPSHOT: { messages: equal, ...metadata },
  ACTIVITY_SNAPSHOT: {
    ...message,
    activityType: equal,
    content: equal,
    replace: { absent: true },
    ...subagent,
    ...metadata,
  },
  ACTIVITY_DELTA: { ...message, activityType: equal, patch: equal, ...subagent, ...metadata },
  REASONING_START: { ...message, ...subagent },
  REASONING_END: { ...message, ...subagent },
  REASONING_MESSAGE_START: { ...message, role: { absent: "reasoning" }, ...subagent, ...metadata },
  REASONING_MESSAGE_END: { ...message, ...subagent, ...metadata },
  REASONING_MESSAGE_CHUNK: { ...message, ...subagent },
  REASONING_ENCRYPTED_VALUE: { subtype: equal, entityId: id, encryptedValue: equal, ...subagent },
  RAW: { event: { null: true }, source: equal, ...subagent },
  CUSTOM: { name: equal, value: { null: true }, ...subagent },
  SUBAGENT_STARTED: {
    ...subagent,
    name: equal,
    description: equal,
    parentSubagentRunId: id,
    parentToolCallId: id,
    parentMessageId: id,
  },
  SUBAGENT_FINISHED: { ...subagent, result: equal, outcome: success },
  SUBAGENT_ERROR: { ...subagent, message: equal, code: equal },
  THINKING_START: { title: equal },
  THINKING_END: {},
  THINKING_TEXT_MESSAGE_START: {},
  THINKING_TEXT_MESSAGE_END: {},
};

/** Ignored in types that have no entry in the table. */
const ignored = new Set(["timestamp", "rawEvent"]);

/**
 * Returns the first field in which two events differ, and whether only ids differ.
 * @param {any} stored
 * @param {any} replayed
 * @param {Record<string, string>} ids `runId` and `threadId` of the run. Events may omit them
 * @param {boolean} whole ignores the table, and compares all fields
 * @returns {{ field: string, onlyIds: boolean } | undefined}
 */
export function differenceOf(stored, replayed, ids, whole) {
  if (stored.type !== replayed.type) return { field: "type", onlyIds: false };
  const fields = whole ? undefined : compared[stored.type];
  if (!fields) {
    // Without a rule, all fields must be equal.
    const field = Object.keys({ ...stored, ...replayed }).find(
      (name) => !ignored.has(name) && canonicalJson(stored[name]) !== canonicalJson(replayed[name]),
    );
    return field === undefined ? undefined : { field, onlyIds: false };
  }
  const differing = Object.keys(fields).filter(
    (name) => !isSame(fields[name], valueOf(stored, name), valueOf(replayed, name), ids[name]),
  );
  return differing.length === 0
    ? undefined
    : { field: differing[0], onlyIds: differing.every((name) => fields[name].id) };
}

/**
 * Reports whether the stored and the replayed value of one field count as equal.
 * @param {Field} field
 * @param {unknown} stored
 * @param {unknown} replayed
 * @param {string | undefined} runOwnId the run's own id for this field, if it has one
 */
function isSame(field, stored, replayed, runOwnId) {
  if (stored === replayed) return true;
  const isAbsent = (/** @type {unknown} */ value) => value === undefined || (value === null && !field.null);
  if (field.optional) {
    if (isAbsent(replayed)) return true;
    if (isAbsent(stored) && field.id) return runOwnId === undefined || replayed === runOwnId;
  }
  const jsonOf = (/** @type {unknown} */ value) => canonicalJson(isAbsent(value) ? field.absent : value);
  return jsonOf(stored) === jsonOf(replayed);
}

/**
 * Returns a field by its name in the table, such as `messageId` or `input.resume`.
 * @param {any} event
 * @param {string} path
 */
function valueOf(event, path) {
  const [name, inner] = path.split(".");
  return inner === undefined ? event[name] : event[name]?.[inner];
}

/**
 * Returns a fingerprint that is the same for equal "notices", which are CUSTOM or RAW events.
 * @param {any} event
 */
export const noticeFingerprintOf = (event) =>
  canonicalJson([event.type, ...Object.keys(compared[event.type]).map((name) => event[name])]);

/**
 * Returns the advice for a replay in which only ids differ.
 * @param {{ onlyIds: boolean, field: string }} difference
 * @param {string} type
 */
export function hintOf({ onlyIds, field }, type) {
  if (!onlyIds) return undefined;
  if (type === "RUN_STARTED" || type === "RUN_FINISHED")
    return `only ${field} differs: use the ids of the run that you take over`;
  return "only ids differ: derive ids from the run and their position in it, or save them, so that a second execution gives the same";
}

/**
 * Returns the error for a replay whose event differs from a stored event in a field.
 * @param {{ offset: number, event: any }} stored
 * @param {{ event: any }} replayed
 * @param {string} field
 * @param {string} [hint]
 */
export function divergedError({ offset, event }, replayed, field, hint) {
  const problem = { status: 409, code: "diverged", offset, stored: event, replayed: replayed.event, field, hint };
  return new RunlogError(
    "diverged",
    `the second execution differs from the event at offset ${offset} in its ${field}${hint ? `: ${hint}` : ""}`,
    { problem },
  );
}
