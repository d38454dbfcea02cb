// The step of a model call has a reply, from the provider or from the record of an earlier host. This file gives it to
// the library, which is the provider's SDK that has called `fetch`.
//
// If the reply calls the tool `weather`, the library will at once invoke that tool, and then send its result in the
// next request. So the call is registered first, twice: the tool looks it up in the scope's *expected calls*, and the
// next request in the run's *pairing* of calls and results.
//
// For Anthropic, this file also notes whether later requests may still repeat the reply's thinking.
import { tryParseJson } from "../json.js";
import { finishExtras } from "./built-in-tool-events.js";
import { withCopiedResults } from "./tools/copied-results.js";
import { expectedCallsOf } from "./tools/expected-tool-calls.js";
import { rebuildBody } from "./reply-rebuilding.js";
import { bodyOf, callsIn } from "./reply-record.js";
import { continueThread } from "./providers/signed-thinking.js";
import { markThinkingStale } from "./providers/stale-thinking.js";
import { skippedCallFactsOf } from "./tools/skipped-call-check.js";
import { pairingOf } from "./tools/tool-result-pairing.js";
/** @import { ModelRequest } from "../types.js" */
/** @import { CallContext, PromptDigests } from "./model-call.js" */
/** @import { Reply } from "./reply-record.js" */

/**
 * @param {CallContext} context
 * @param {Reply} reply
 * @param {PromptDigests} digests of the request's tool `results`, and of its `setup` (see `trackThinking`)
 * @param {{ isReplayed: boolean, record?: { retried?: boolean } }} origin whether the reply comes from a step record,
 *   and that record if an earlier host has stored it
 */
export async function deliverReply(context, reply, digests, { isReplayed, record }) {
  const { execution, scope, request, library } = context;
  const isNew = isNewReply(request, reply);
  const calls = isNew ? toolCallsOf(context, reply) : [];
  if (isNew) pairingOf(execution).expect(request, reply, { resultsDigest: digests.results, isReplayed });
  if (!isReplayed && reply.messageId !== undefined) skippedCallFactsOf(execution).lastReply = reply;

  const preparing = prepareBody(context, reply, calls, { isReplayed, record });
  const stopKeepingRun = scope.keepRun(); // the host must not release the run as one that only waits
  const body = await preparing.finally(stopKeepingRun);
  trackThinking(context, reply, digests.setup);
  if ("events" in body) library.writeStream(body.events, reply.headers);
  else library.respondWithJson(body.json, reply.headers);
}

/**
 * OpenAI can produce a reply in the background, while the library polls for it. Such a reply is new only once.
 * @param {ModelRequest} request
 * @param {Reply} reply
 */
function isNewReply(request, { background }) {
  // Only the first request and the poll that has found the end have `background`.
  if (background) return background.hasEnded;
  const isPoll = Boolean(request.polledResponse);
  return !isPoll;
}

/**
 * Returns the reply's calls of the program's tools. `isSilent` says that the reply stays out of the conversation.
 * @param {CallContext} context
 * @param {Reply} reply
 */
const toolCallsOf = ({ request, isSilent }, reply) =>
  callsIn(request, reply).map((call) => ({ ...call, args: tryParseJson(call.args), isSilent }));

/**
 * Returns the body for the library, when the log has all of the reply, and its tool calls are expected.
 * @param {CallContext} context
 * @param {Reply} reply
 * @param {import("./tools/expected-tool-calls.js").ToolCall[]} calls
 * @param {{ isReplayed: boolean, record?: { retried?: boolean } }} origin
 */
async function prepareBody(context, reply, calls, { isReplayed, record }) {
  const { execution, scope, request } = context;
  const origin = { replyId: reply.messageId, isFromFailedRun: record?.retried === true };
  const mayHaveCopies = isReplayed && reply.messageId !== undefined;
  const expected = mayHaveCopies ? await withCopiedResults(context, calls, origin) : calls;
  await finishExtras(execution, request, reply); // the calls of built-in tools, sources and files that the log still lacks
  const body = await rebuildBody(request, reply);
  await expectedCallsOf(scope).expect(expected);
  return body;
}

/**
 * Anthropic accepts thinking only with the *setup* that it was signed with: the system prompt and the tools. If a
 * deploy has changed the setup since an earlier host got this reply, later requests must drop the reply's thinking.
 * @param {CallContext} context
 * @param {Reply} reply
 * @param {string | undefined} setup the digest of the present one. Like `signedWith`, only Anthropic's requests have it
 */
function trackThinking({ execution, scope, request }, reply, setup) {
  // A later request may continue this reply at the provider without repeating its messages, so record its setup.
  if (setup) continueThread(scope, request.body, bodyOf(request, reply), reply.signedWith ?? setup);
  if (reply.signedWith !== setup) markThinkingStale(execution, bodyOf(request, reply));
}
