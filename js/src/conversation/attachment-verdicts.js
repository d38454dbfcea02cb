// Decides from the model calls of earlier runs which attachments a model has rejected. Providers have no common error
// code for that, so this module guesses from the status and the text of each error. The Python package has the same
// rules:
//
// 1. Each rejected prompt counts against its most likely attachments, and a reply clears the count. After one to four
// failures, prompts leave them out. While the failures go on, the next likely ones follow.
// 2. That is final if the error names an attachment, and no longer comes without it. Otherwise the attachment comes
// back after two runs with replies, for a last try.
// 3. If a prompt without any attachments fails in the same way, they come back at once.
/** @import { Json } from "../types.js" */

/**
 * @typedef {ReturnType<typeof callOf> & { isOther?: boolean }} Call
 * @typedef {{ at: number, part: Json, name: string, failures: number, isReadable?: boolean, isAnswered?: boolean,
 *   isAccepted?: boolean, isLastTry?: boolean,
 *   rejection?: { reason: string, turn: number, isFinal: boolean, answers: number } }} File
 */

/** A record names only the last attachments of its prompt. */
export const mostNames = 32;

/** The statuses with which a provider rejects the content of a prompt. */
export const refusals = [400, 413, 415, 422];

/** An attachment that is unlikely to be the cause is left out only after more failures than this. */
const mostUnlikelyFailures = 3;
const answersBeforeLastTry = 2;

/**
 * What an error blames, by its text. The first match counts. "" means that no attachment can be the cause.
 * @type {Array<[string, RegExp]>}
 */
const blamed = [
  ["", /api.?key (not|exp)|credit balance|schema for|\btools[.[]\d|tool_result\.|_tokens is/i],
  ["unknown", /timeout while|timed out/i], // OpenAI and Gemini respond with 400 if a good link is slow
  [
    "attachment",
    /(?<![\w/-])(invalid_|input_)?(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal|provided url)(s|ing|_?(url|data|id|type))?(?![\w-])/i,
  ],
  ["size", /too (long|large)|context.(length|window)|token count|payload size/i],
  [
    "setting",
    /key|billing|quota|usage|model|tool|function|schema|parameter|temperature|top_|_tokens|thinking|location/i,
  ],
];

/** @param {Json} record */
export function callOf(record) {
  const { name, message, members, status = members?.statusCode } = record.cause ?? {};
  const text = String(message).slice(0, 2000);
  const isDownload = name === "AI_DownloadError";
  const mark = isDownload ? {} : [record.value ?? record].flat()[0];
  let blames = blamed.find(([, words]) => words.test(text))?.[0] ?? (status === 413 ? "size" : "unknown");
  if (isDownload)
    blames = [400, 401, 403, 404, 410].includes(status) || /not allowed|exceed/.test(text) ? "attachment" : "setting";
  else if (
    !(status
      ? refusals.includes(status) || ([403, 404].includes(status) && blames === "attachment")
      : /unsupported|not support|only .{1,80} supported/i.test(text))
  )
    blames = "";
  const names = /** @type {string[] | undefined} */ (
    mark?.textOnly ? [] : Array.isArray(mark?.attachments) ? mark.attachments : undefined
  );
  const models = /** @type {string[]} */ (mark?.promptFor ?? []);
  return {
    names,
    models,
    status,
    blames,
    text,
    reason: text.replace(/\b\w*\d\w*/g, ""),
    isAnswered: record.error === undefined && !record.interrupted,
  };
}

/** Gets the runs of a branch in their order, and updates what is known about each attachment. */
export class Verdicts {
  /** @type {File[]} */
  files = [];
  #messages;
  /**
   * The reasons for which prompts fail even without attachments.
   * @type {string[]}
   */
  #unrelated = [];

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
  judge(all, calls, end) {
    const turn = this.#messages.findLastIndex(({ role }, at) => at <= end && role === "user");
    const files = this.files.filter(({ at }) => at <= end);
    // A retry of the same turn has sent the attachment again.
    const sent = files.filter(({ rejection }) => !rejection || rejection.turn === turn);
    const has = matcherOf(all, sent);
    /** @type {Array<[File, Call]>} */
    const failed = [];
    for (const file of sent) {
      const hasReply = this.#hasReply(file.at, end);
      const own = calls.filter((call) => has(call, file) && !(call.isOther && hasReply));
      const refusal = own.slice(hasReply ? -1 : 0).findLast(({ blames }) => blames);
      const isAnswered = own.some((call) => call.isAnswered);
      file.isReadable ||= all.some((call) => call.isAnswered && has(call, file));
      file.isAnswered ||= isAnswered;
      if (refusal && !(isAnswered && file.isAccepted && refusal.blames !== "attachment")) failed.push([file, refusal]);
      else if (isAnswered)
        Object.assign(file, { isAccepted: true, isLastTry: false, rejection: undefined, failures: 0 });
    }
    const suspects = this.#suspects(failed);
    this.#review(
      calls,
      files.filter((file) => !sent.includes(file)),
      suspects,
    );
    for (const [file, call] of suspects)
      this.#blame(file, call, turn, Boolean(file.isAnswered) && this.#hasReply(file.at, end));
  }

  /** @param {Array<[File, Call]>} failed */
  #suspects(failed) {
    /** @type {Array<(entry: [File, Call]) => unknown>} */
    const signs = [
      ([file, call]) => isQuoted(file, call),
      ([file, { text }]) => linkOf(file) && /download|fetch|expired|not (exist|found)/i.test(text),
      ([file]) => !file.isAccepted,
      ([file]) => !file.isReadable,
      ([{ at, part }, { text }]) => this.#messages[at].content[/content[.[](\d+)/.exec(text)?.[1] ?? -1] === part,
    ];
    return signs.reduce((left, sign) => (left.some(sign) ? left.filter(sign) : left), failed);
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
    const isUnrelated = this.#unrelated.includes(reason);
    const isSure = !isUnrelated && (blames === "attachment" || (blames === "size" && !hasWorked));
    const isUnlikely = !isSure && (isUnrelated || blames === "setting" || file.isAccepted);
    const allowed = isUnlikely ? mostUnlikelyFailures : hasWorked && !isQuoted(file, call) ? 1 : 0;
    if (++file.failures > allowed) file.rejection = { reason, turn, isFinal: file.isLastTry || isSure, answers: 0 };
  }

  /**
   * Brings back attachments that a run has left out (rules 2 and 3).
   * @param {Call[]} calls
   * @param {File[]} leftOut
   * @param {Array<[File, Call]>} suspects
   */
  #review(calls, leftOut, suspects) {
    const hasAnswer = calls.some(({ isAnswered }) => isAnswered);
    const reasons = calls.filter(({ blames }) => blames).map(({ reason }) => reason);
    if (calls.length > 0 && suspects.length === 0) this.#unrelated = hasAnswer ? [] : reasons;
    for (const file of leftOut) {
      const { rejection } = file;
      if (rejection && !reasons.includes(rejection.reason)) {
        if (hasAnswer && ++rejection.answers === answersBeforeLastTry && !rejection.isFinal)
          Object.assign(file, { rejection: undefined, isLastTry: true });
      } else if (rejection?.answers === 0) {
        if (this.#unrelated.length > 0 && suspects.length === 0)
          Object.assign(file, { rejection: undefined, isLastTry: false, failures: 0 });
        else if (suspects.every(([file, call]) => file.isAnswered && !isQuoted(file, call))) rejection.isFinal = false;
      }
    }
  }

  /**
   * Reports whether there is an assistant message after the index `at`, up to and including `end`.
   * @param {number} at
   * @param {number} end
   */
  #hasReply(at, end) {
    while (++at <= end) if (this.#messages[at].role === "assistant") return true;
    return false;
  }
}

/**
 * Returns the URL of an attachment, or its id at the provider. It is empty for inline data.
 * @param {File} file
 */
const linkOf = ({ part: { source } }) =>
  String((source?.type !== "data" && source?.value) || "").replace(/^.*\bfiles\/(?=\w{10})/, "");

/**
 * Reports whether the error of a call contains the link of an attachment, and not only a longer link.
 * @param {File} file
 * @param {Call} call
 */
const isQuoted = (file, { text }) =>
  linkOf(file) &&
  text
    .split(linkOf(file))
    .slice(1)
    .some((rest) => !/^\w/.test(rest));

/**
 * Returns a function that tells whether the prompt of a call had an attachment. A library can download or convert a
 * file, which changes its name. So unknown names stand for the last attachments that no call names.
 * @param {Call[]} calls
 * @param {File[]} files
 */
function matcherOf(calls, files) {
  const lists = calls.map(({ names = [] }) => names);
  const named = new Set(lists.flat());
  const longest = lists.reduce((a, b) => (b.length > a.length ? b : a), []);
  const unknown = longest.filter((name) => !files.some((file) => file.name === name));
  const found = new Map(files.toReversed().map((file) => [file, named.has(file.name) ? file.name : unknown.pop()]));
  return (/** @type {Call} */ { names, isAnswered }, /** @type {File} */ file) =>
    !names
      ? !isAnswered || named.size === 0
      : found.get(file)
        ? names.includes(String(found.get(file)))
        : names.length >= mostNames;
}
