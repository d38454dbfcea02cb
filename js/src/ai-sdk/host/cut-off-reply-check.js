// If the connection to a provider breaks, its package for the AI SDK still ends the stream with a `finish` part. A step
// must not store such a half reply, so this file tells it from a complete one.

/**
 * Reports whether a stream has broken off. Packages for earlier versions of the SDK show that only by leaving out the
 * finish reason. But some servers never give a reason. So a stream without one counts as complete if it has token
 * counts, except for Google, which sends those in each chunk.
 * @param {any} finish
 * @param {string} provider
 */
export function isCutOff({ finishReason, usage }, provider) {
  const { unified = finishReason, raw } = finishReason ?? {};
  if (unified === "interrupted") return true;
  const hasNoReason = unified === "unknown" || (finishReason?.unified === "other" && !raw);
  const outputTokens = usage?.outputTokens; // an object with `total`, or a plain number in older packages
  const hasOutputTokens = outputTokens?.total ?? outputTokens > 0;
  return hasNoReason && (provider.startsWith("google") || !hasOutputTokens);
}
