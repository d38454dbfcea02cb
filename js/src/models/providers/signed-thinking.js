// Anthropic signs each thinking block of a reply. It rejects a later request with that block if something has changed:
//
//   - the messages before the block. The library may have sent them in another form than the conversation stores
//   - the "setup": the system prompt and the tools, which a clock or a deploy can change
//
// Every later run of the thread would then fail. So this file computes a digest of each, which is stored with the
// thinking. `historyFor` checks the messages with `isAsSigned`, and stale-thinking.js checks the setup.
//
// A scope is the agent, or the function of one step.
import { canonicalJson } from "../../json.js";
import { digest } from "../../platform/digest.js";
import { perObject } from "../../platform/per-object-cache.js";
import { objectsIn, textIn } from "./provider-json.js";
import { blocksOf, hasThinking, isThinking, metadataBySignature, signatureOf } from "./thinking-blocks.js";
/** @import { Json } from "../../types.js" */

/** The field of the metadata of a reasoning message that has the digest of the messages before it. */
const signedAfterKey = "runlog.signedAfter";

/** The field of that metadata that has the digest of the setup. */
export const signedWithKey = "runlog.signedWith";

/**
 * Anthropic can keep a conversation on its side. A request continues it with the field `thread` (not a thread of
 * runlog), and repeats neither its messages nor its setup. This returns their digests, by the id of the last reply.
 * @type {(scope: object) => Map<string, { messagesDigest: Promise<string>, setupDigest: string }>}
 */
const providerThreadsIn = perObject(() => new Map());

/**
 * Returns the metadata to store with each thinking block of a reply, by signature: the digests of messages and setup.
 * @param {object} scope
 * @param {Json} request
 * @param {Json} reply
 */
export async function thinkingMetadataOf(scope, request, { content }) {
  const replyMessages = [{ role: "assistant", content }];
  const metadata = new Map();
  if (!hasThinking(replyMessages)) return metadata;
  const setupDigest = await setupDigestIn(scope, request);
  const requestDigest = await messagesDigestIn(scope, request);
  for await (const { signature, digestBefore } of thinkingIn(replyMessages, requestDigest))
    metadata.set(signature, { [signedAfterKey]: digestBefore, [signedWithKey]: setupDigest });
  return metadata;
}

/**
 * Reports whether all thinking of a history follows the messages that it was signed with, as far as that is known.
 * @param {Json[]} history as Anthropic's messages
 * @param {Json[]} conversation the same as AG-UI messages
 */
export async function isAsSigned(history, conversation) {
  const storedDigests = metadataBySignature(conversation, signedAfterKey);
  for await (const { signature, digestBefore } of thinkingIn(history, "")) {
    // Thinking without a stored digest passes.
    const signedAfter = storedDigests.get(signature) ?? digestBefore;
    if (signedAfter !== digestBefore) return false;
  }
  return true;
}

/**
 * Records a reply that a later request may continue without repeating its messages. The SDK's tool runner does that.
 * @param {object} scope
 * @param {Json} request
 * @param {Json} reply
 * @param {string} setupDigest of the reply
 */
export function continueThread(scope, request, { id, content }, setupDigest) {
  if (!request.thread) return;
  const messages = [...request.messages, { role: "assistant", content }];
  const messagesDigest = messagesDigestIn(scope, { ...request, messages });
  providerThreadsIn(scope).set(id, { messagesDigest, setupDigest });
}

/**
 * Returns the digest of the setup that the model gets: that of the continued thread, or else that of the request.
 * @param {object} scope
 * @param {Json} request
 */
export const setupDigestIn = (scope, request) =>
  providerThreadsIn(scope).get(request.thread?.previous_message_id)?.setupDigest ?? setupDigestOf(request);

/**
 * Returns the digest of the system prompt and the tools of a request.
 * @param {Json} request
 */
export const setupDigestOf = ({ system, tools }) =>
  digest(canonicalJson([textIn(system), objectsIn(tools).map((tool) => ({ ...tool, cache_control: undefined }))]));

/**
 * Returns the digest of the messages of a request, with those of the thread that it continues.
 * @param {object} scope
 * @param {Json} request
 */
async function messagesDigestIn(scope, { messages, thread }) {
  const previousId = thread?.previous_message_id;
  let chain = "";
  // If this scope has not seen the continued thread, "unknown" stands for its messages.
  if (previousId) chain = (await providerThreadsIn(scope).get(previousId)?.messagesDigest) ?? "unknown";
  for (const block of blocksOf(messages)) chain = await extendDigest(chain, block);
  return chain;
}

/**
 * Yields the signature of each thinking block, with the digest of what precedes it. Consecutive thinking blocks get the
 * same digest.
 * @param {Json[]} messages
 * @param {string} chain the digest of what comes before the messages
 */
async function* thinkingIn(messages, chain) {
  let digestBefore = chain;
  for (const block of blocksOf(messages)) {
    chain = await extendDigest(chain, block);
    if (isThinking(block)) yield { signature: signatureOf(block), digestBefore };
    else digestBefore = chain;
  }
}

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
