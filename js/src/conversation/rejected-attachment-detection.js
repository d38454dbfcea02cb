// A provider can reject a prompt because of one attachment, such as a damaged image. This module decides, from the
// model calls of earlier runs, which attachments later prompts must leave out. Providers have no common error code for
// this, so it guesses from the status and the text of each error. The Python package has the same rules:
//
// 1. Each rejected prompt counts as a failure of its most likely attachments (the suspects), and a reply resets the
//    count. After one to four failures, prompts leave the attachment out. If prompts still fail, the next most likely
//    attachments are left out, too.
// 2. An attachment stays out for good if the error blamed an attachment, and has stopped since. Otherwise the
//    attachment is sent again after two runs with replies, as a last try.
// 3. If a prompt without any attachments fails with the same error, they were not the cause, and are sent again at
// once.
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} Call how a model call has ended. Copies of the package share these objects through a cache
 * @property {string[] | undefined} names short hashes of its prompt's attachments. Records of earlier versions have
 *   none
 * @property {string[]} models the models for which the outcome counts, first the called one. Empty means all models
 * @property {number} status of its error, if that has one
 * @property {string} blames what its error blames: a name from `blamePatterns`, or "" if no attachment can be the cause
 * @property {string} text of its error
 * @property {string} reason that text without numbers and ids, so that two errors can be compared
 * @property {boolean} isAnswered whether the model has replied
 * @property {boolean} [isOther] it is the failure of another step or of the agent, which may have called a model
 */

/**
 * @typedef {Object} File an attachment of the conversation, and what is known about it
 * @property {number} at the index of its message
 * @property {Json} part
 * @property {string} name
 * @property {number} failures how many runs have failed with it as a suspect since it was last accepted
 * @property {boolean} [isReadable] any model has replied to a prompt with it
 * @property {boolean} [isAnswered] this model has replied to a prompt with it
 * @property {boolean} [isAccepted] a whole run of this model has worked with it
 * @property {boolean} [isLastTry] it has come back by rule 2
 * @property {Rejection} [rejection] is set while prompts leave it out
 */

/**
 * @typedef {Object} Rejection
 * @property {string} reason of the failed call
 * @property {number} turn the index of the user message of the failed run
 * @property {boolean} isFinal
 * @property {number} replies the number of runs with a reply since then
 */

/** @typedef {{ file: File, call: Call }} Suspect an attachment, and a failed call that it may have caused */

/** A record names only the last attachments of its prompt. */
export const maxNames = 32;

/** The statuses with which a provider rejects the content of a prompt. */
export const rejectionStatuses = [400, 413, 415, 422];

/** An attachment that is unlikely to be the cause is left out only after more failures than this. */
const maxUnlikelyFailures = 3;
const repliesBeforeLastTry = 2;

/**
 * What an error blames, by its text. The first match counts. "" means that no attachment can be the cause.
 * @type {Array<[string, RegExp]>}
 */
const blamePatterns = [
  // A bad key, no credit, an invalid tool definition or tool result, or a wrong token limit.
  ["", /api.?key (not|exp)|credit balance|schema for|\btools[.[]\d|tool_result\.|_tokens is/i],
  ["unknown", /timeout while|timed out/i], // OpenAI and Gemini respond with 400 if a good link is slow
  [
    "attachment",
    // A whole word for a file, such as "image", "invalid_image_url" or "files", but not within a path or a longer name.
    /(?<![\w/-])(invalid_|input_)?(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal|provided url)(s|ing|_?(url|data|id|type))?(?![\w-])/i,
  ],
  ["size", /too (long|large)|context.(length|window)|token count|payload size/i],
  // A word for any other part of the request or of the account.
  [
    "setting",
    /key|billing|quota|usage|model|tool|function|schema|parameter|temperature|top_|_tokens|thinking|location/i,
  ],
];

/**
 * Reads the record of a model step.
 * @param {Json} record
 * @returns {Call}
 */
export function callOf(record) {
  const { name, message, members, status = members?.statusCode } = record.cause ?? {};
  const text = String(message).slice(0, 2000);
  // The AI SDK has failed to download a file. That record lists the attachments of the previous call, so ignore the
  // list.
  const isDownload = name === "AI_DownloadError";
  // The mark has the fields that list the prompt's attachments (`markOf` in rejected-attachments.js). It is in the
  // step's value, in the first chunk of a value of TanStack AI, or else in the record itself.
  const mark = isDownload ? {} : [record.value ?? record].flat()[0];
  const names = Array.isArray(mark?.attachments) ? mark.attachments : undefined;
  return {
    names: mark?.textOnly ? [] : names,
    models: mark?.promptFor ?? [],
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
  const [blames] = blamePatterns.find(([, words]) => words.test(text)) ?? [byStatus];
  // If a library cannot send an attachment, it makes no request, so there is no status.
  if (!status) return /unsupported|not support|only .{1,80} supported/i.test(text) ? blames : "";
  // 403 and 404 usually concern the key or the model. They count only if the text names an attachment.
  const rejectsPrompt = rejectionStatuses.includes(status) || ([403, 404].includes(status) && blames === "attachment");
  return rejectsPrompt ? blames : "";
}

/**
 * Returns what a failed download blames.
 * @param {number} status
 * @param {string} text
 */
function blameOfDownload(status, text) {
  const isPermanent = [400, 401, 403, 404, 410].includes(status) || /not allowed|exceed/.test(text);
  return isPermanent ? "attachment" : "setting";
}

/** Gets the runs of a branch in their order, and updates what is known about each attachment. */
export class AttachmentVerdicts {
  /** @type {File[]} */
  files = [];
  #messages;
  /**
   * The reasons for which prompts fail even without attachments.
   * @type {string[]}
   */
  #unrelatedReasons = [];

  /** @param {Json[]} messages */
  constructor(messages) {
    this.#messages = messages;
  }

  /**
   * Applies the model calls of the next run.
   * @param {Call[]} all its calls
   * @param {Call[]} calls those that count for the model
   * @param {number} end the index of its last message
   */
  applyRun(all, calls, end) {
    const turn = this.#messages.findLastIndex(({ role }, at) => at <= end && role === "user");
    const files = this.files.filter(({ at }) => at <= end);
    // A retry of the same turn has sent the attachment again.
    const sent = files.filter(({ rejection }) => !rejection || rejection.turn === turn);

    // For each attachment that was sent, find out whether it has worked, or was in a prompt that failed.
    const callHadFile = matcherOf(all, sent);
    /** @type {Suspect[]} */
    const failed = [];
    for (const file of sent) {
      const hasReply = this.#hasReply(file.at, end);
      // `isOther` is a failure outside model steps. It does not count against a file after which the model has replied.
      const callsWithFile = calls.filter((call) => callHadFile(call, file) && !(call.isOther && hasReply));
      // If the conversation has a reply after the file, only the last call can count against it.
      const candidates = hasReply ? callsWithFile.slice(-1) : callsWithFile;
      const failure = candidates.findLast(({ blames }) => blames);
      const isAnswered = callsWithFile.some((call) => call.isAnswered);
      file.isReadable ||= all.some((call) => call.isAnswered && callHadFile(call, file));
      file.isAnswered ||= isAnswered;
      // A file that keeps working is a suspect only if the error names an attachment.
      const keepsWorking = isAnswered && file.isAccepted;
      if (failure && (!keepsWorking || failure.blames === "attachment")) {
        failed.push({ file, call: failure });
      } else if (isAnswered) {
        Object.assign(file, { isAccepted: true, isLastTry: false, rejection: undefined, failures: 0 });
      }
    }

    // Bring back the left-out attachments that this run has cleared. Then count the failure against the most likely
    // causes.
    const suspects = this.#suspects(failed);
    const leftOut = files.filter((file) => !sent.includes(file));
    this.#restoreFiles(calls, leftOut, suspects);
    for (const { file, call } of suspects) {
      const hasWorked = Boolean(file.isAnswered) && this.#hasReply(file.at, end);
      this.#blame(file, call, turn, hasWorked);
    }
  }

  /**
   * Narrows the attachments of failed calls down to the most likely causes. Each sign, the strongest first, keeps only
   * the suspects that show it, unless none does.
   * @param {Suspect[]} failed
   */
  #suspects(failed) {
    /** @type {Array<(suspect: Suspect) => unknown>} */
    const signs = [
      // The error quotes the attachment's link.
      ({ file, call }) => isQuoted(file, call),
      // The attachment is a link, and the error is about a download.
      ({ file, call }) => linkOf(file) && /download|fetch|expired|not (exist|found)/i.test(call.text),
      // No whole run of this model has worked with it.
      ({ file }) => !file.isAccepted,
      // No model at all has replied to a prompt with it.
      ({ file }) => !file.isReadable,
      ({ file, call }) => this.#isAtNamedIndex(file, call),
    ];
    let suspects = failed;
    for (const sign of signs) {
      if (suspects.some(sign)) suspects = suspects.filter(sign);
    }
    return suspects;
  }

  /**
   * Reports whether an error names the index of an attachment in its message, as in `content[2]`.
   * @param {File} file
   * @param {Call} call
   */
  #isAtNamedIndex({ at, part }, { text }) {
    // Without an index in the text, -1 matches no part.
    const index = /content[.[](\d+)/.exec(text)?.[1] ?? -1;
    return this.#messages[at].content[index] === part;
  }

  /**
   * Counts a failure against an attachment, and rejects it after too many (rule 1).
   * @param {File} file
   * @param {Call} call
   * @param {number} turn
   * @param {boolean} hasWorked whether the model has replied with this attachment before
   */
  #blame(file, call, turn, hasWorked) {
    const { blames, reason } = call;
    // The surer it is that the attachment is the cause, the fewer failures it is allowed. An error is "unrelated" if
    // prompts without attachments have got it, too.
    const isUnrelated = this.#unrelatedReasons.includes(reason);
    const isSure = !isUnrelated && (blames === "attachment" || (blames === "size" && !hasWorked));
    const isUnlikely = !isSure && (isUnrelated || blames === "setting" || file.isAccepted);
    let allowedFailures = 0;
    if (isUnlikely) allowedFailures = maxUnlikelyFailures;
    // After a reply, the result of a tool is the more likely cause.
    else if (hasWorked && !isQuoted(file, call)) allowedFailures = 1;
    file.failures++;
    if (file.failures > allowedFailures)
      file.rejection = { reason, turn, isFinal: file.isLastTry || isSure, replies: 0 };
  }

  /**
   * Brings back attachments that a run has left out (rules 2 and 3).
   * @param {Call[]} calls
   * @param {File[]} leftOut
   * @param {Suspect[]} suspects
   */
  #restoreFiles(calls, leftOut, suspects) {
    const hasReplied = calls.some(({ isAnswered }) => isAnswered);
    const reasons = calls.filter(({ blames }) => blames).map(({ reason }) => reason);
    // No attachment is to blame for the errors of this run. Store them as unrelated, unless the model has also replied.
    if (calls.length > 0 && suspects.length === 0) this.#unrelatedReasons = hasReplied ? [] : reasons;
    for (const file of leftOut) {
      const { rejection } = file;
      if (!rejection) continue;
      const errorPersists = reasons.includes(rejection.reason);
      if (!errorPersists) {
        // Rule 2: count the runs that work without the file, up to its last try.
        if (!hasReplied) continue;
        rejection.replies++;
        if (rejection.replies === repliesBeforeLastTry && !rejection.isFinal) {
          Object.assign(file, { rejection: undefined, isLastTry: true });
        }
      } else if (rejection.replies === 0) {
        // The error persists without this file, and no run has worked since the file was left out. Either no attachment
        // is the cause (rule 3), or the rejection is less certain.
        if (this.#unrelatedReasons.length > 0 && suspects.length === 0) {
          Object.assign(file, { rejection: undefined, isLastTry: false, failures: 0 });
        } else if (suspects.every((other) => other.file.isAnswered && !isQuoted(other.file, other.call))) {
          rejection.isFinal = false; // no new attachment explains the error
        }
      }
    }
  }

  /**
   * Reports whether there is an assistant message after the index `at`, up to and including `end`.
   * @param {number} at
   * @param {number} end
   */
  #hasReply(at, end) {
    for (let index = at + 1; index <= end; index++) {
      if (this.#messages[index].role === "assistant") return true;
    }
    return false;
  }
}

/**
 * Returns the URL of an attachment, or its id at the provider. It is empty for inline data.
 * @param {File} file
 */
function linkOf({ part: { source } }) {
  if (source?.type === "data") return "";
  return String(source?.value || "").replace(/^.*\bfiles\/(?=\w{10})/, ""); // Gemini quotes only the id
}

/**
 * Reports whether the error of a call contains the link of an attachment, and not only a longer link.
 * @param {File} file
 * @param {Call} call
 */
function isQuoted(file, { text }) {
  const link = linkOf(file);
  if (!link) return false;
  const textsAfterLink = text.split(link).slice(1);
  return textsAfterLink.some((rest) => !/^\w/.test(rest));
}

/**
 * Returns a function that tells whether the prompt of a call had an attachment. Records list attachments by name, which
 * is a hash of the content. A library can download or convert a file, which changes that hash. So the names that match
 * no file are paired, from the end, with the files that no record names.
 * @param {Call[]} calls
 * @param {File[]} files
 */
function matcherOf(calls, files) {
  const lists = calls.map(({ names = [] }) => names);
  const named = new Set(lists.flat());
  // `unknown` has the names in the longest recorded list that belong to no file of the conversation.
  const longest = lists.reduce((a, b) => (b.length > a.length ? b : a), []);
  const unknown = longest.filter((name) => !files.some((file) => file.name === name));
  /**
   * The name under which each file was sent.
   * @type {Map<File, string | undefined>}
   */
  const sentNames = new Map();
  for (const file of files.toReversed()) sentNames.set(file, named.has(file.name) ? file.name : unknown.pop());

  return (/** @type {Call} */ { names, isAnswered }, /** @type {File} */ file) => {
    // The record is from an earlier version, or from a call before the first attachment came from the inbox.
    if (!names) return !isAnswered || named.size === 0;
    const sentName = sentNames.get(file);
    // A full list may have had no room for the file.
    return sentName ? names.includes(sentName) : names.length >= maxNames;
  };
}
