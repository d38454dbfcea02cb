// Messages of the AI SDK have details for which AG-UI has no fields. Events carry them in `metadata["ai-sdk"]`, so that
// the SDK's messages can be built again from the log. This file writes, reads and lists these *SDK fields*.
//
// For example, this event begins the first part of the reply to the model call "run1-1-2":
//
//   { type: "TEXT_MESSAGE_START", metadata: { "ai-sdk": { step: "run1-1-2", index: 0 } } }

/** @param {SdkFields} sdkFields */
export const asSdkMetadata = (sdkFields) => ({ "ai-sdk": sdkFields });

/**
 * @param {any} thing an event, a message, a call or an interrupt
 * @returns {SdkFields}
 */
export const sdkFieldsOf = (thing) => thing?.metadata?.["ai-sdk"] ?? {};

/**
 * Returns the field `metadata` of an event, or nothing if it would be empty.
 * @param {Record<string, unknown>} facts that only the AI SDK understands. They become the SDK fields
 * @param {Record<string, unknown>} [others] further fields of the metadata
 */
export function metadataOf(facts, others) {
  const given = Object.entries(facts).filter(([, value]) => value !== undefined && value !== null);
  const metadata = { ...others, ...(given.length > 0 && asSdkMetadata(Object.fromEntries(given))) };
  return Object.keys(metadata).length > 0 ? { metadata } : undefined;
}

/** @typedef {PartFields & CallFields & InterruptFields & MessageFields} SdkFields */

/**
 * @typedef {Object} PartFields the details of one part of a UI message, such as a text, a file or a tool call
 * @property {string} [step] the id of the model call that has sent the part
 * @property {number} [index] the position of the part in the reply to that model call
 * @property {any} [providerMetadata] the SDK's field of the same name
 * @property {any} [providerReference] names a file that was uploaded to a provider
 * @property {any} [citations] the sources that a text cites
 * @property {string} [id] the id of a data part
 */

/**
 * @typedef {Object} CallFields the further details of a tool call. The log can have a call a second time, with a new
 *   input
 * @property {boolean} [providerExecuted] the provider runs the tool, and not the agent
 * @property {boolean} [dynamic] the SDK's part has the type `dynamic-tool`
 * @property {string} [title] the title of the tool
 * @property {unknown} [toolMetadata] the metadata of the tool
 * @property {boolean} [parsed] this is a second copy, with the input that the tool's schema has converted
 * @property {boolean} [edited] this is a second copy, with the input that an approver has edited
 */

/**
 * @typedef {Object} InterruptFields the details of a request to approve a tool call
 * @property {string} [signature] the SDK's signature of the request
 * @property {unknown} [input] the input of the call, after the tool's schema has converted it
 * @property {unknown} [inputSchemaInput] the input that the model has sent, if the call has the converted one
 */

/**
 * @typedef {Object} MessageFields the details of a whole UI message
 * @property {unknown} [metadata] the metadata of the UI message
 * @property {string} [answerId] on a user message: the id that an app has chosen for the reply
 * @property {string} [answer] on a part of a reply that a frontend has sent: the id of that reply
 * @property {number} [rowVersion] an app can save each reply in its own database, with a version that grows. If such
 *   replies are copied into the log, the last copied message has an upper bound for that version
 *   (copied-row-version.js)
 */
