// A host has the messages of its run, with their attachments, and then reads the same conversation as a prompt. To keep
// that response small, the node replaces each attachment with a *mark*, which contains the attachment's digest. The
// thread's cache would download each attachment that it lacks. This file first takes them from the host's messages.
import { digest } from "../platform/digest.js";
import { minAttachmentChars } from "./thread-cache.js";
/** @import { ThreadCache } from "./thread-cache.js" */

/**
 * For each mark in a response, caches its attachment if the messages contain it. It searches the newest messages first.
 * @param {ThreadCache} cache
 * @param {unknown[]} messages
 * @param {unknown} response
 */
export async function addAttachmentsFrom(cache, messages, response) {
  const digests = Array.from(JSON.stringify(response).matchAll(cache.markPattern), ([, hash]) => hash);
  const missing = new Set(digests.filter((hash) => !cache.attachments.has(hash)));
  for (let at = messages.length - 1; at >= 0 && missing.size > 0; at--) {
    for (const text of attachmentsIn(messages[at])) {
      const hash = await digest(text);
      if (missing.delete(hash)) cache.addAttachment(hash, text);
    }
  }
}

/**
 * Returns the long base64 texts inside the strings of a JSON value.
 * @param {any} value
 * @returns {string[]}
 */
function attachmentsIn(value) {
  if (typeof value !== "string") return Object.values(value ?? {}).flatMap(attachmentsIn);
  return value.length < minAttachmentChars
    ? []
    : value.split(/[^A-Za-z0-9+/=]/).filter(({ length }) => length >= minAttachmentChars);
}
