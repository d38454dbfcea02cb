// The step record of a model call lists the attachments of its prompt, so that a later run can find out which one a
// provider has rejected (see rejected-attachments.js). This file makes that list. It has a name for each attachment,
// which is a short hash of its content.
import { digest } from "../platform/digest.js";
import { filesOf, contentOf } from "./attachment-parts.js";
/** @import { Json } from "../types.js" */

/** A record names only the last attachments of its prompt. */
export const maxNames = 32;

/**
 * Returns the fields of a model step's record that name the attachments of its prompt. `promptFor` has the models for
 * which the outcome of the call counts.
 * @param {unknown} prompt
 * @param {string | undefined} model that gets the prompt
 * @param {Set<string>} [expected] the models for which the run has read its history. For example, it has read it for
 *   model A, but calls model B. B then gets a history that was prepared for A, so the outcome counts for both
 */
export async function attachmentFieldsOf(prompt, model, expected = new Set()) {
  const parts = [prompt]
    .flat()
    .flatMap((message) => filesOf(message ?? {}))
    .slice(-maxNames);
  if (parts.length === 0) return { textOnly: true };
  const otherModels = model && !expected.has(model) ? [...expected] : [];
  const promptFor = model ? [model, ...otherModels] : [];
  return { attachments: await Promise.all(parts.map(attachmentNameOf)), promptFor };
}

/**
 * Returns the short name under which step records list an attachment.
 * @param {Json} part
 */
export const attachmentNameOf = async (part) => (await digest(sampleOf(part))).slice(0, 8);

/**
 * Returns a fingerprint of an attachment: its URL, or samples of its data. It is the same for all spellings of base64.
 * Stored names depend on it, so it must not change.
 * @param {Json} part
 */
export function sampleOf(part) {
  let text = String(contentOf(part)).replace(/^data:[^,]*,/, "");
  // A link begins with a scheme such as `https:` or `gs:`, or is a provider's id such as `file-abc` or `files/abc`.
  const isLink = /^(\w{2,5}:|file)/.test(text);
  if (isLink) return URL.canParse(text) ? new URL(text).href : text;
  if (text.includes("\n") || text.includes(" ")) text = text.replace(/\s/g, "");
  text = text.split("=", 1)[0]; // without the padding
  // The last character can have unused bits. A node's export of the conversation clears them, so skip that character.
  if (text.length % 4) text = text.slice(0, -1);
  // The length, both ends, and about 1,024 characters at equal distances.
  let sample = text.length + text.slice(0, 1024) + text.slice(-1024);
  const stride = (text.length >> 10) + 1;
  for (let index = 0; index < text.length; index += stride) sample += text[index];
  return sample.replace(/[-_+/]/g, "/"); // base64url becomes the same as base64
}
