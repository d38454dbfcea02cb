// Keeps thinking that Anthropic would reject out of requests.
//
// Anthropic signs each thinking block of a reply. It rejects a later request with that block if something has changed:
//
//   - the messages before the block. The library may have sent them in another form than the conversation stores
//   - the "setup": the system prompt and the tools, which a clock or a deploy can change
//
// Every later run of the thread would then fail. So digests of both are stored with the thinking. `historyFor` compares
// the messages (`isAsSigned`). The setup is known only when a request is sent (`withoutStaleThinking`).
//
// The field `thread` of a request is not a thread of runlog. It names a conversation that Anthropic keeps on its side.
// An "export" is the conversation as a node has converted it into Anthropic's messages.
import { canonicalJson } from "../json.js";
import { digest } from "../platform/digest.js";
import { perObject } from "../platform/per-object-cache.js";
import { objectsIn, textIn } from "./wire.js";
/** @import { Json, ModelRequest } from "../types.js" */

/** The field of the metadata of a reasoning message that has the digest of the messages before it. */
const signedAfterKey = "runlog.signedAfter";
/** The field of that metadata that has the digest of the setup. */
const signedWithKey = "runlog.signedWith";

/** @param {Json} block */
const isThinking = ({ type }) => type === "thinking" || type === "redacted_thinking";

/**
 * Returns what identifies a thinking block. A redacted block has its encrypted `data` instead of a signature.
 * @param {Json} block
 */
const signatureOf = ({ signature, data }) => signature ?? data;

/**
 * Returns the blocks of all messages, each with its role.
 * @param {unknown} messages
 * @returns {Json[]}
 */
const blocksOf = (messages) =>
  objectsIn(messages).flatMap(({ role, content }) =>
    (typeof content === "string" ? [{ type: "text", text: content }] : objectsIn(content)).map((block) => ({
      ...block,
      role,
    })),
  );

/**
 * Returns the next digest of a hash chain over blocks. It ignores what does not reach the model, such as
 * `cache_control`.
 * @param {string} before
 * @param {Json} block
 */
function extendDigest(
  before,
  { role, type, text, source, id, name, input, tool_use_id, content, is_error, signature, data },
) {
  const attachments = objectsIn(content).flatMap((part) => part.source ?? []);
  return digest(
    before +
      canonicalJson([
        role,
        type,
        text,
        source,
        id,
        name,
        input,
        tool_use_id,
        textIn(content),
        attachments,
        Boolean(is_error),
        signature,
        data,
      ]),
  );
}

/**
 * Returns the threads that Anthropic keeps on its side, by the id of their last reply. A request continues such a
 * thread without repeating it. So the digests of all its messages and of its setup are kept here.
 * @type {(scope: object) => Map<string, { all: Promise<string>, setup: string }>}
 */
const threadsIn = perObject(() => new Map());

/**
 * Returns the digest of the messages of a request, with those of the thread that it continues.
 * @param {object} scope
 * @param {Json} request
 */
async function digestOf(scope, { messages, thread }) {
  const previous = thread?.previous_message_id;
  // The chain begins with "". If this scope has not seen the continued thread, "unknown" stands for its messages.
  let all = previous ? ((await threadsIn(scope).get(previous)?.all) ?? "unknown") : "";
  for (const block of blocksOf(messages)) all = await extendDigest(all, block);
  return all;
}

/**
 * Returns the digest of the system prompt and the tools of a request.
 * @param {Json} request
 */
const setupOf = ({ system, tools }) =>
  digest(canonicalJson([textIn(system), objectsIn(tools).map((tool) => ({ ...tool, cache_control: undefined }))]));

/**
 * Returns the digest of the setup that the model gets. A request that continues a thread need not repeat it.
 * @param {object} scope
 * @param {Json} request
 */
export const setupIn = (scope, request) =>
  threadsIn(scope).get(request.thread?.previous_message_id)?.setup ?? setupOf(request);

/**
 * Returns the metadata to store with each thinking block of a reply, by signature: the digests of messages and setup.
 * @param {object} scope
 * @param {Json} request
 * @param {Json} reply
 */
export async function thinkingMetadataOf(scope, request, { content }) {
  const messages = [{ role: "assistant", content }];
  const metadata = new Map();
  if (!hasThinking(messages)) return metadata;
  const setup = await setupIn(scope, request);
  for await (const [signature, before] of thinkingIn(messages, await digestOf(scope, request)))
    metadata.set(signature, { [signedAfterKey]: before, [signedWithKey]: setup });
  return metadata;
}

/**
 * Yields the signature of each thinking block, with the digest of what precedes it. Consecutive thinking blocks get the
 * same digest.
 * @param {Json[]} messages
 * @param {string} all the digest of what comes before the messages
 */
async function* thinkingIn(messages, all) {
  let beforeThinking = all;
  for (const block of blocksOf(messages)) {
    all = await extendDigest(all, block);
    if (isThinking(block)) yield [signatureOf(block), beforeThinking];
    else beforeThinking = all;
  }
}

/**
 * Records a reply that a later request may continue without repeating its messages. The SDK's tool runner does that.
 * @param {object} scope
 * @param {Json} request
 * @param {Json} reply
 * @param {string} setup of the reply
 */
export function continueThread(scope, request, { id, content }, setup) {
  if (!request.thread) return;
  const all = digestOf(scope, { ...request, messages: [...request.messages, { role: "assistant", content }] });
  threadsIn(scope).set(id, { all, setup });
}

/** @param {Json[]} messages */
export const hasThinking = (messages) => blocksOf(messages).some(isThinking);

/** @param {Json[]} messages */
export const withoutThinking = (messages) => withoutBlocks(messages, isThinking);

/**
 * Drops blocks, and the messages that have no others.
 * @param {Json[]} messages
 * @param {(block: Json) => boolean} isUnwanted
 */
const withoutBlocks = (messages, isUnwanted) =>
  messages.flatMap((message) => {
    if (!objectsIn(message?.content).some(isUnwanted)) return [message];
    const content = objectsIn(message.content).filter((block) => !isUnwanted(block));
    return content.length > 0 ? [{ ...message, content }] : [];
  });

/**
 * Returns one metadata field of each thinking message of a conversation, by signature.
 * @param {Json[]} conversation AG-UI messages
 * @param {string} key
 * @returns {Map<string, string | undefined>}
 */
const bySignature = (conversation, key) =>
  new Map(
    conversation.map(({ encryptedValue, metadata }) => [
      // The key is the signature. The AI SDK has the data of redacted thinking in its own metadata.
      encryptedValue ?? metadata?.["ai-sdk"]?.providerMetadata?.anthropic?.redactedData,
      metadata?.[key],
    ]),
  );

/**
 * Returns the thinking from earlier runs and hosts that a run's requests can contain. It maps each signature to the
 * digest of its setup: undefined if that is unknown, and "stale", which equals no digest, if it is known to differ.
 * @type {(steps: object) => Map<string, string | undefined>}
 */
const setupsOf = perObject(() => new Map());

/**
 * Registers the thinking of a history that `historyFor` returns, so that later requests are checked against its setup.
 * @param {object} steps
 * @param {Json[]} exported
 * @param {Json[]} conversation the same as AG-UI messages
 */
export function expectThinking(steps, exported, conversation) {
  const setups = bySignature(conversation, signedWithKey);
  for (const signature of blocksOf(exported).filter(isThinking).map(signatureOf))
    setupsOf(steps).set(signature, setups.get(signature));
}

/**
 * Registers the thinking of a replayed reply as stale, because an earlier host got it with another setup.
 * @param {object} steps
 * @param {Json} reply
 */
export function expectStale(steps, { content }) {
  for (const block of objectsIn(content).filter(isThinking)) setupsOf(steps).set(signatureOf(block), "stale");
}

/**
 * Drops all thinking of earlier runs and hosts if some was signed with another system prompt or other tools.
 * @param {object} steps
 * @param {ModelRequest} request
 * @returns {Promise<{ body: Json, changes?: RequestInit }>}
 */
export async function withoutStaleThinking(steps, { body, headers: given }) {
  const setups = setupsOf(steps);
  // The signature of an AWS request covers the body, so the body must not change.
  if (setups.size === 0 || given.get("authorization")?.startsWith("AWS4-")) return { body };
  const isEarlier = (/** @type {Json} */ block) => isThinking(block) && setups.has(signatureOf(block));
  const setup = await setupOf(body);
  // A block whose setup is unknown counts as fitting.
  const fitsSetup = (/** @type {Json} */ block) => (setups.get(signatureOf(block)) ?? setup) === setup;
  if (blocksOf(body.messages).filter(isEarlier).every(fitsSetup)) return { body };
  const fresh = { ...body, messages: withoutBlocks(body.messages, isEarlier) };
  const headers = new Headers(given);
  headers.delete("content-length");
  return { body: fresh, changes: { headers, body: JSON.stringify(fresh) } };
}

/**
 * Reports whether all thinking of an export follows the messages that it was signed with, as far as that is known.
 * @param {Json[]} exported
 * @param {Json[]} conversation the same as AG-UI messages
 */
export async function isAsSigned(exported, conversation) {
  const signed = bySignature(conversation, signedAfterKey);
  for await (const [signature, before] of thinkingIn(exported, "")) {
    // Thinking without a stored digest passes.
    const signedAfter = signed.get(signature) ?? before;
    if (signedAfter !== before) return false;
  }
  return true;
}
