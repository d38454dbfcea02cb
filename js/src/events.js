// Builds and recognizes the AG-UI events that steps store. The packages for Go and Python store the same events.
import { encode, typesKey } from "./value-codec.js";

/**
 * @typedef {"TEXT" | "REASONING"} Kind the kind of a message
 * @typedef {Record<string, unknown>} Metadata
 */

/** The `code` of a step that has timed out. */
export const timeoutCode = "step_timeout";

/** The `source` of the RAW events that are step records. */
const recordSource = "runlog.record";

/**
 * Returns the result of a tool that was cut off or has timed out, and must not run again.
 * @param {string} [code] of the tool's step record
 */
export const interruptedResult = (code) =>
  `{"status":"interrupted","reason":"${code === timeoutCode ? "timeout" : "host_lost"}"}`;

/** The result of a tool that was running when somebody cancelled the run. The cluster writes the same text. */
export const cancelledResult = '{"status":"interrupted","reason":"cancelled"}';

/** The result of a tool that has finished, if its run ends before the program's checks have passed the real result. */
export const withheldResult = '{"status":"withheld","detail":"The tool has finished, but its result is withheld."}';

/** The result of a tool that has thrown. Only step records have its exception (records/failed-tool-results.js). */
export const toolFailedText = "The tool failed.";

/**
 * Reports whether a tool message or a TOOL_CALL_RESULT has that text.
 * @param {{ content?: unknown, metadata?: Metadata }} result
 */
export const hidesError = ({ content, metadata }) => Boolean(metadata?.failed) && content === toolFailedText;

/** @param {any} event */
export const isStepRecord = (event) => event?.type === "RAW" && event.source === recordSource;

/** @param {Record<string, unknown>} event */
export const stepRecord = (event) => ({ type: "RAW", source: recordSource, event });

/**
 * Returns the END that removes a message or a tool call from the transcript.
 * @param {Kind | "CALL"} kind
 * @param {string} id
 */
export function withdrawal(kind, id) {
  const metadata = { "runlog.withdrawn": true };
  return kind === "CALL"
    ? { type: "TOOL_CALL_END", toolCallId: id, metadata }
    : { type: `${kind}_MESSAGE_END`, messageId: id, metadata };
}

/** @param {{ metadata?: Metadata }} event */
export const isWithdrawal = ({ metadata }) => metadata?.["runlog.withdrawn"] === true;

/**
 * Returns the events of a complete tool call.
 * @param {{ parentMessageId: string, toolCallId: string, toolCallName: string, args: unknown, metadata?: Metadata }}
 *   call
 */
export const callEvents = ({ parentMessageId, toolCallId, toolCallName, args, metadata }) => [
  { type: "TOOL_CALL_START", toolCallId, toolCallName, parentMessageId, metadata },
  { type: "TOOL_CALL_ARGS", toolCallId, delta: (typeof args === "string" ? args : JSON.stringify(args)) || "{}" },
  { type: "TOOL_CALL_END", toolCallId },
];

/**
 * Returns the event with the result of a tool call. A string is stored as it is, and every other value as JSON. If the
 * value has types that JSON lacks, such as bytes, the metadata lists them under `typesKey`.
 * @param {string} toolCallId
 * @param {unknown} value
 * @param {Metadata} [metadata]
 * @param {boolean} [exact] preserves further types, such as Date, Map and Set
 */
export function resultEvent(toolCallId, value, metadata, exact) {
  const { json: content, types } = typeof value === "string" ? { json: value, types: undefined } : encode(value, exact);
  return {
    type: "TOOL_CALL_RESULT",
    messageId: `${toolCallId}-result`,
    toolCallId,
    role: "tool",
    content,
    metadata: types ? { ...metadata, [typesKey]: types } : metadata,
  };
}

/**
 * The type of the activity that contains a summary. In a summarized conversation, it is also the metadata key that
 * marks the summary.
 */
export const summaryType = "runlog.summary";

/**
 * Reports whether a summary replaces the older messages of a conversation.
 * @param {any[]} messages
 */
export const hasSummary = (messages) => messages.some(({ metadata }) => metadata?.[summaryType]);

/**
 * Reports whether an event begins a retry, and so withdraws the partial reply of the failed run.
 * @param {any} event
 */
export const isRetry = (event) => event?.type === "RUN_STARTED" && event.metadata?.["runlog.retry"] !== undefined;

/**
 * Reports whether an event brings the messages of a queued run into the run that has taken them.
 * @param {any} event
 */
export const isTaken = (event) => event?.type === "CUSTOM" && event.name === "runlog.taken";
