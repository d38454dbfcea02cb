// A host often has the messages of a thread already when it reads them in another form. This file puts their
// attachments into the thread's cache, so that they are not downloaded again.
import { digest } from "../platform/digest.js";
import { minAttachmentChars } from "./thread-cache.js";
/** @import { ThreadCache } from "./thread-cache.js" */

/**
 * Caches the attachments that a response needs and that these messages contain. It searches the newest messages first.
 * @param {ThreadCache} cache
 * @param {unknown[]} messages
 * @param {unknown} response
 */
export async function addAttachmentsFrom(cache, messages, response) {
  const digests = Array.from(JSON.stringify(response).matchAll(cache.markPattern), ([, name]) => name);
  const missing = new Set(digests.filter((name) => !cache.attachments.has(name)));
  for (let at = messages.length - 1; at >= 0 && missing.size > 0; at--) {
    for (const text of attachmentsIn(messages[at])) {
      const name = await digest(text);
      if (missing.delete(name)) cache.addAttachment(name, text);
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
