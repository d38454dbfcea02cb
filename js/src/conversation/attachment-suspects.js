// A provider can reject a prompt because of one attachment, such as a damaged image. Its error seldom says which one,
// so each attachment of that prompt is a suspect. This file finds the most likely ones, from the text of the error and
// from what has worked before.
/** @import { Json } from "../types.js" */
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { AttachmentRejectionState } from "./attachment-rejection-state.js" */

/**
 * @typedef {{ file: AttachmentRejectionState, call: Call }} Suspect an attachment, and a failed call that it may have
 *   caused
 */

/**
 * Narrows suspects down to the most likely causes. Each sign, the strongest first, keeps only the suspects that show
 * it, unless none does.
 * @param {Suspect[]} suspects
 * @param {Json[]} messages the conversation
 */
export function mostLikelyOf(suspects, messages) {
  /** @type {Array<(suspect: Suspect) => unknown>} */
  const signs = [
    isQuoted,
    isFailedDownload,
    ({ file }) => !file.isAccepted, // no whole run of this model has worked with it
    ({ file }) => !file.anyModelHasReplied, // not even a single call of any model has
    (suspect) => isAtNamedIndex(suspect, messages),
  ];
  let likely = suspects;
  for (const sign of signs) {
    if (likely.some(sign)) likely = likely.filter(sign);
  }
  return likely;
}

/**
 * Reports whether a suspect is enough to explain its error: it is new to the model, or the error quotes it.
 * @param {Suspect} suspect
 */
export const explainsError = (suspect) => !suspect.file.thisModelHasReplied || isQuoted(suspect);

/**
 * Reports whether the error contains the link of the attachment, and not only a longer link.
 * @param {Suspect} suspect
 */
export function isQuoted({ file, call: { text } }) {
  const link = linkOf(file);
  if (!link) return false;
  const textsAfterLink = text.split(link).slice(1);
  return textsAfterLink.some((rest) => !/^\w/.test(rest));
}

/**
 * Reports whether the attachment is a link, and the error is about a download.
 * @param {Suspect} suspect
 */
const isFailedDownload = ({ file, call }) =>
  linkOf(file) && /download|fetch|expired|not (exist|found)/i.test(call.text);

/**
 * Reports whether the error names the index of the attachment in its message, as in `content[2]`.
 * @param {Suspect} suspect
 * @param {Json[]} messages
 */
function isAtNamedIndex({ file, call }, messages) {
  // Without an index in the text, -1 matches no part.
  const index = /content[.[](\d+)/.exec(call.text)?.[1] ?? -1;
  return messages[file.messageIndex].content[index] === file.part;
}

/**
 * Returns the URL of an attachment, or its id at the provider. It is empty for inline data.
 * @param {AttachmentRejectionState} file
 */
function linkOf({ part: { source } }) {
  if (source?.type === "data") return "";
  return String(source?.value || "").replace(/^.*\bfiles\/(?=\w{10})/, ""); // Gemini quotes only the id
}
