// The step record of a model call lists the attachments of its prompt by name (see prompt-attachment-hashes.js). This
// file matches those names with the files of the conversation, to tell which call has sent which file.
import { maxNames } from "./prompt-attachment-hashes.js";
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { File } from "./rejected-attachment-detection.js" */

/**
 * Returns a function that tells whether the prompt of a call had an attachment. Records list attachments by name, which
 * is a hash of the content. A library can download or convert a file, which changes that hash. So the names that match
 * no file are paired, from the end, with the files that no record names.
 * @param {Call[]} calls
 * @param {File[]} files
 */
export function matcherOf(calls, files) {
  const lists = calls.map(({ names = [] }) => names);
  const named = new Set(lists.flat());
  // The prompts of a run repeat the conversation, so the longest list of names is the most complete one.
  const longest = lists.reduce((best, list) => (list.length > best.length ? list : best), []);
  const namesWithoutFile = longest.filter((name) => !files.some((file) => file.name === name));
  /**
   * The name under which each file was sent.
   * @type {Map<File, string | undefined>}
   */
  const sentNames = new Map();
  for (const file of files.toReversed()) sentNames.set(file, named.has(file.name) ? file.name : namesWithoutFile.pop());

  return (/** @type {Call} */ { names, isAnswered }, /** @type {File} */ file) => {
    // The call's record has no list of names. A failed call then counts for every file. So does a call with a reply, if
    // no record has names, as in earlier versions. If some have, this call came before the first attachment.
    if (!names) return !isAnswered || named.size === 0;
    const sentName = sentNames.get(file);
    // A file without a name is in no list. But a list has only the last `maxNames` attachments. So if this one is full,
    // the call can have sent the file.
    return sentName ? names.includes(sentName) : names.length >= maxNames;
  };
}
