// Finds the attached files in the input of a run, and checks their size before they are uploaded.
import { RunlogError } from "../errors.js";

/** @typedef {{ name: string, base64: string }} Attachment */

/**
 * The size limit of an event. An input is a part of the first event of its run. That leaves about 12 MB for files,
 * because base64 adds a third.
 */
export const inputLimit = 16 << 20;

/**
 * Returns the files whose bytes are in the messages of an input.
 * @param {any} input
 * @returns {Attachment[]}
 */
export function attachmentsOf(input) {
  const parts = Array.isArray(input?.messages)
    ? input.messages.flatMap((/** @type {any} */ message) => message?.content ?? [])
    : [];
  return parts.flatMap(inlineFileOf);
}

/**
 * Returns the file whose bytes are in a part of a message, or [] for a text or a link. The bytes can be in `source`, in
 * the older field `data`, or in a data URL.
 * @param {any} part
 * @returns {Attachment | []}
 */
function inlineFileOf(part) {
  const { source, metadata, data, url, filename, mimeType, type } = part ?? {};
  const value = source?.value ?? data ?? url;
  if (typeof value !== "string") return [];
  const [dataUrlPrefix] = /^data:[^,]*;base64,/.exec(value) ?? [""];
  const isInline = dataUrlPrefix !== "" || source?.type === "data" || value === data;
  if (!isInline) return [];
  return {
    name: String(metadata?.filename ?? filename ?? source?.mimeType ?? mimeType ?? type),
    base64: value.slice(dataUrlPrefix.length),
  };
}

/**
 * Throws for files that no node accepts. Their upload can take minutes, and a browser may never show the node's
 * response.
 * @param {Attachment[]} attachments
 */
export function checkAttachments(attachments) {
  if (lengthOf(attachments) <= inputLimit) return;
  const message = `${describeSizes(attachments)}, but the attachments of one request can have 12 MB together. Store larger files elsewhere, and send their URLs`;
  throw new RunlogError("too_large", message, {
    problem: { status: 413, code: "too_large", detail: message, limit: inputLimit },
  });
}

/**
 * Adds the name and size of the largest attachment to the error of a request that was too large for a proxy or a node.
 * @param {RunlogError} error
 * @param {Attachment[]} attachments
 */
export function withLargestAttachment(error, attachments) {
  if (attachments.length === 0 || error.message.includes("the attachment ")) return error; // the node has named it
  return new RunlogError(error.code, `${error.message} (${describeSizes(attachments)})`, {
    problem: error.problem,
    cause: error,
  });
}

/** @param {Attachment[]} attachments */
const lengthOf = (attachments) => attachments.reduce((sum, { base64 }) => sum + base64.length, 0);

/** @param {Attachment[]} attachments */
function describeSizes(attachments) {
  const largest = attachments.reduce((a, b) => (b.base64.length > a.base64.length ? b : a));
  const all = attachments.length > 1 ? `, and all ${attachments.length} have ${sizeOf(attachments)}` : "";
  return `the attachment ${JSON.stringify(largest.name)} has ${sizeOf([largest])}${all}`;
}

/** @param {Attachment[]} attachments */
function sizeOf(attachments) {
  const bytes = (lengthOf(attachments) * 3) / 4; // base64 has four characters for three bytes
  return bytes < 1e6 ? `${Math.ceil(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}
