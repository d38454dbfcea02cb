// Tells which model call of a run has sent which file of the conversation. The step record of a call lists the
// attachments of its prompt by name, which is a hash of the content.
//
// A library can download or convert a file, which changes that hash. For example, the conversation has the files a, b
// and c, and a record lists a, x and c. No file has the name x, and no record lists b. So b was sent as x.
import { maxNames } from "./prompt-attachment-hashes.js";
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { AttachmentRejectionState } from "./attachment-rejection-state.js" */

/**
 * Returns a function that tells whether the prompt of a call had a file.
 * @param {Call[]} calls
 * @param {AttachmentRejectionState[]} files
 * @returns {(call: Call, file: AttachmentRejectionState) => boolean}
 */
export function matcherOf(calls, files) {
  const lists = calls.map(({ names = [] }) => names);
  const runListsNothing = lists.every((list) => list.length === 0);
  const sentNames = sentNamesOf(files, lists);

  return ({ names, isAnswered: hasReply }, file) => {
    if (!names) {
      // Without a list, a failed call counts for every file.
      if (!hasReply) return true;
      // If other records have lists, this call came before the first attachment. Old runs have no lists at all.
      return runListsNothing;
    }
    const sentName = sentNames.get(file);
    if (sentName) return names.includes(sentName);
    // No record lists the file. But a list has only the last `maxNames` attachments, so a full one may have dropped it.
    return names.length >= maxNames;
  };
}

/**
 * Returns the name under which each file was sent. Unknown names are paired with unlisted files, from the end.
 * @param {AttachmentRejectionState[]} files
 * @param {string[][]} lists the names in each record
 */
function sentNamesOf(files, lists) {
  const listed = new Set(lists.flat());
  // The prompts of a run repeat the conversation, so the longest list is the most complete one.
  const longest = lists.reduce((best, list) => (list.length > best.length ? list : best), []);
  const unknownNames = longest.filter((name) => !files.some((file) => file.name === name));
  /** @type {Map<AttachmentRejectionState, string | undefined>} */
  const sentNames = new Map();
  for (const file of files.toReversed()) sentNames.set(file, listed.has(file.name) ? file.name : unknownNames.pop());
  return sentNames;
}
