// A provider can reject a prompt because of one attachment, such as a damaged image. Providers have no common error
// code for this. So this file reads the step record of a model call, and guesses from the status and the text of its
// error what is to blame. rejected-attachment-detection.js draws the conclusions.
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} Call how a model call has ended. Copies of the package share these objects through a cache
 * @property {string[] | undefined} names short hashes of its prompt's attachments. Old records have none
 * @property {string[]} models the models for which the outcome counts, first the called one. Empty means all models
 * @property {number} status of its error, if that has one
 * @property {string} blames what its error points to: "attachment", "size" (the prompt is too large), "setting"
 *   (another part of the request) or "unknown". It is "" if no attachment can be the cause
 * @property {string} text of its error
 * @property {string} reason that text without numbers and ids, so that two errors can be compared
 * @property {boolean} isAnswered whether the model has replied
 * @property {boolean} [isOther] it is the failure of another step or of the agent, which may have called a model
 */

/** The statuses with which a provider rejects the content of a prompt. */
export const rejectionStatuses = [400, 413, 415, 422];

/**
 * What an error blames, by the words in its text. The first match counts. "" means that no attachment can be the cause.
 * @type {Array<{ blames: string, words: RegExp }>}
 */
const blamePatterns = [
  // A bad key, no credit, an invalid tool definition or tool result, or a wrong token limit.
  { blames: "", words: /api.?key (not|exp)|credit balance|schema for|\btools[.[]\d|tool_result\.|_tokens is/i },
  // OpenAI and Gemini respond with 400 if a good link is slow. So a timeout must not match the words for a file below.
  { blames: "unknown", words: /timeout while|timed out/i },
  // A whole word for a file, such as "image", "invalid_image_url" or "files", but not within a path or a longer name.
  {
    blames: "attachment",
    words:
      /(?<![\w/-])(invalid_|input_)?(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal|provided url)(s|ing|_?(url|data|id|type))?(?![\w-])/i,
  },
  { blames: "size", words: /too (long|large)|context.(length|window)|token count|payload size/i },
  // A word for any other part of the request or of the account.
  {
    blames: "setting",
    words: /key|billing|quota|usage|model|tool|function|schema|parameter|temperature|top_|_tokens|thinking|location/i,
  },
];

/**
 * Reads the record of a model step.
 * @param {Json} record
 * @returns {Call}
 */
export function callOf(record) {
  // The AI SDK has the status in the error's property `statusCode`.
  const { name, message, members, status = members?.statusCode } = record.cause ?? {};
  const text = String(message).slice(0, 2000);
  // The AI SDK has failed to download a file. That record lists the attachments of the previous call, so ignore the
  // list.
  const isDownload = name === "AI_DownloadError";
  // The fields that list the prompt's attachments are in the step's value, or else in the record itself. With TanStack
  // AI, the value is a list, and its first item has them.
  const fields = isDownload ? {} : [record.value ?? record].flat()[0];
  const names = Array.isArray(fields?.attachments) ? fields.attachments : undefined;
  return {
    names: fields?.textOnly ? [] : names,
    models: fields?.promptFor ?? [],
    status,
    blames: isDownload ? blameOfDownload(status, text) : blameOf(status, text),
    text,
    reason: text.replace(/\b\w*\d\w*/g, ""),
    isAnswered: record.error === undefined && !record.interrupted,
  };
}

/**
 * Returns what the error of a model call blames.
 * @param {number} status
 * @param {string} text
 */
function blameOf(status, text) {
  const byStatus = status === 413 ? "size" : "unknown";
  const blames = blamePatterns.find(({ words }) => words.test(text))?.blames ?? byStatus;
  // If a library cannot send an attachment, it makes no request, so there is no status.
  if (!status) return /unsupported|not support|only .{1,80} supported/i.test(text) ? blames : "";
  // 403 and 404 usually concern the key or the model. They count only if the text names an attachment.
  const rejectsPrompt = rejectionStatuses.includes(status) || ([403, 404].includes(status) && blames === "attachment");
  return rejectsPrompt ? blames : "";
}

/**
 * Returns what a failed download blames: the attachment if its link will never work. Any other failure counts like a
 * wrong setting, which makes an attachment an unlikely cause.
 * @param {number} status
 * @param {string} text
 */
function blameOfDownload(status, text) {
  const isPermanent = [400, 401, 403, 404, 410].includes(status) || /not allowed|exceed/.test(text);
  return isPermanent ? "attachment" : "setting";
}
