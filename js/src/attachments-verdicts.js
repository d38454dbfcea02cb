// Which attachments a provider has rejected.

/**
 * @typedef {Record<string, any>} Json
 * @typedef {ReturnType<typeof callOf> & { isOther?: boolean }} Call
 * @typedef {{ at: number, part: Json, name: string, runsLeft: number, failures: number, isAnswered?: boolean, isAccepted?: boolean,
 *   isLastTry?: boolean, rejection?: { reason: string, turn: number, isUnsure: boolean } }} File
 */

/** A record names only the last attachments of its prompt. */
export const mostNames = 32;

/** The runs that may tell nothing about an attachment. */
const mostIdleRuns = 10;

/** What an error blames. The first match counts. @type {Array<[string, RegExp]>} */
const blamed = [
  ["", /api.?key (not|exp)|credit balance|schema for|\btools[.[]\d|tool_result\.|model_not_found/i],
  ["attachment", /(?<![\w/-])(invalid_|input_)?(image|file|pdf|document|audio|video|media|mime|base64|download|vision|multimodal)(s|ing|_?(url|data|id|type))?(?![\w-])/i],
  ["prompt", /too (long|large)|context.(length|window)/i],
  ["setting", /key|billing|quota|usage|model|tool|function|schema|parameter|temperature|top_|_tokens|thinking|location/i],
];

/** @param {Json} record */
export function callOf(record) {
  const { name, message, members, status = members?.statusCode } = record.cause ?? {}, text = String(message).slice(0, 2000);
  const isDownload = name === "AI_DownloadError", mark = isDownload ? {} : [record.value ?? record].flat()[0];
  let blames = blamed.find(([, words]) => words.test(text))?.[0] ?? "prompt";
  if (isDownload) blames = [400, 401, 403, 404, 410].includes(status) || /not allowed|exceed/.test(text) ? "attachment" : "setting";
  else if (!(status ? [400, 413, 415, 422].includes(status) || (status === 404 && blames === "attachment") : /unsupported|not support|only .{1,80} supported/i.test(text))) blames = "";
  const names = /** @type {string[] | undefined} */ (mark?.textOnly ? [] : Array.isArray(mark?.attachments) ? mark.attachments : undefined);
  return { names, blames, text, reason: text.replace(/\b\w*\d\w*/g, ""), isAnswered: record.error === undefined && !record.interrupted };
}

export class Verdicts {
  /** @type {File[]} */
  files = [];
  #messages;
  /** The reasons for which prompts without new attachments fail. @type {Set<string>} */
  #unrelated = new Set();

  /** @param {Json[]} messages */
  constructor(messages) {
    this.#messages = messages;
  }

  /** @param {number} at @param {Json} part @param {string} name */
  add(at, part, name) {
    this.files.push({ at, part, name, runsLeft: mostIdleRuns, failures: 0 });
  }

  /** isOpen reports whether an attachment before the next reply has no verdict yet. @param {number} said */
  isOpen(said) {
    return this.files.some(({ at, runsLeft }) => runsLeft > 0 && !this.#hasReply(said, at));
  }

  /** @param {Call[]} calls of the next run @param {number} end the place of its last message */
  judge(calls, end) {
    const turn = this.#messages.findLastIndex(({ role }, at) => at <= end && role === "user"), files = this.files.filter(({ at }) => at <= end);
    const sent = files.filter(({ rejection }) => !rejection || rejection.turn === turn), has = matcherOf(calls, sent);
    /** @type {Map<File, Call>} */
    const failed = new Map();
    for (const file of sent) {
      const hasReply = this.#hasReply(file.at, end), own = calls.filter((call) => (call.isAnswered || call.blames) && has(call, file) && !(call.isOther && hasReply));
      const call = own.slice(hasReply ? -1 : 0).findLast(({ blames }) => blames);
      file.isAnswered ||= own.some(({ isAnswered }) => isAnswered);
      if (call && (!file.isAccepted || call.blames === "attachment")) failed.set(file, call);
      else if (own.at(-1)?.isAnswered) Object.assign(file, { isAccepted: true, rejection: undefined, runsLeft: 0, failures: 0 });
    }
    for (const [file, { blames, reason, text }] of this.#suspects([...failed])) {
      const isUnsure = !file.isLastTry && (blames === "setting" || this.#unrelated.has(reason));
      const allowed = isUnsure ? 3 : file.isAnswered && this.#hasReply(file.at, end) && !text.includes(urlOf(file)) ? 1 : 0;
      file.runsLeft = mostIdleRuns;
      if (++file.failures > allowed) file.rejection = { reason, turn, isUnsure };
    }
    this.#review(calls, files, turn, (call) => sent.some((file) => has(call, file) && (file.failures > 0 || !file.isAnswered)));
  }

  /** @param {Array<[File, Call]>} failed */
  #suspects(failed) {
    /** @type {Array<(entry: [File, Call]) => unknown>} */
    const signs = [
      ([file, { text }]) => text.includes(urlOf(file)),
      ([file]) => !file.isAccepted,
      ([file]) => !file.isAnswered,
      ([file]) => file.isAccepted && file.part.source?.type !== "data", // a link can have expired
      ([{ at, part }, { text }]) => this.#messages[at].content[/content[.[](\d+)/.exec(text)?.[1] ?? -1] === part,
    ];
    return signs.reduce((left, sign) => (left.some(sign) ? left.filter(sign) : left), failed);
  }

  /**
   * review gives an attachment back if a prompt without it fails in the same way.
   * @param {Call[]} calls @param {File[]} files @param {number} turn @param {(call: Call) => boolean} hasSuspect
   */
  #review(calls, files, turn, hasSuspect) {
    const hasAnswer = calls.some(({ isAnswered }) => isAnswered), works = calls.every(({ isAnswered }) => isAnswered);
    const reasons = calls.filter((call) => call.blames && !hasSuspect(call) && (!hasAnswer || call === calls[0] || !this.#hasReply(turn, turn + 1))).map(({ reason }) => reason);
    this.#unrelated = new Set([...(works ? [] : this.#unrelated), ...reasons]);
    for (const file of files.filter(({ runsLeft }) => runsLeft > 0)) {
      const { rejection } = file;
      if (rejection && reasons.includes(rejection.reason)) Object.assign(file, { rejection: undefined, failures: 0, isLastTry: false });
      else if (rejection?.isUnsure && rejection.turn < turn && hasAnswer) Object.assign(file, { rejection: undefined, isLastTry: true });
      else if (rejection && works && hasAnswer) file.runsLeft = 0;
      else if (works || hasAnswer) file.runsLeft--;
    }
  }

  /** @param {number} at @param {number} end */
  #hasReply(at, end) {
    while (++at <= end) if (this.#messages[at].role === "assistant") return true;
    return false;
  }
}

/** @param {File} file */
const urlOf = ({ part: { source } }) => (source?.type !== "data" && source?.value) || "\0";

/**
 * matcherOf tells whether a call had an attachment. A library can download or convert one, so unknown names stand for the last missing ones.
 * @param {Call[]} calls @param {File[]} files
 */
function matcherOf(calls, files) {
  const lists = calls.map(({ names = [] }) => names), named = new Set(lists.flat());
  const longest = lists.reduce((a, b) => (b.length > a.length ? b : a), []);
  const unknown = longest.filter((name) => !files.some((file) => file.name === name));
  const found = new Map(files.toReversed().map((file) => [file, named.has(file.name) ? file.name : unknown.pop()]));
  return (/** @type {Call} */ { names, isAnswered }, /** @type {File} */ file) =>
    (!names ? !isAnswered || named.size === 0 : found.get(file) ? names.includes(String(found.get(file))) : names.length >= mostNames);
}
