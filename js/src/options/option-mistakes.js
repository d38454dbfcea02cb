// A program that passes an unknown option has often used the name from another system, or has mistyped ours. This file
// lists such mistakes, and finds the advice for one: what to write instead.
import { nearMiss, stem } from "./name-suggestions.js";
import { optionNames } from "./option-names.js";
/** @import { OptionsOwner } from "./option-names.js" */

/**
 * What other systems and our other packages call an option. Each key is the advice, which begins with our option. Each
 * value lists the other names. Case and units do not count.
 */
const namesElsewhere = {
  key: "idempotencyKey dedupeKey deduplicationKey deduplicationId requestId",
  agent: "name agentName queue queueName taskQueue workflow workflowName",
  "repeat: false": "noRepeat once atMostOnce",
  repeat: "idempotent repeatable",
  "retry: { attempts, delayMs }":
    "retries maxRetries attempts maxAttempts maximumAttempts retryPolicy retriesAllowed backoff delay",
  attempts: "maxAttempts maximumAttempts retries maxRetries limit max",
  delayMs: "backoff initialInterval initialDelay interval minTimeout",
  when: "retryIf shouldRetry retryOn",
  "startAt: Date.now() + delay": "delay startDelay startAfter startIn countdown",
  startAt: "runAt at notBefore scheduledAt eta",
  timeoutMs: "deadline maxDuration startToCloseTimeout executionTimeout runTimeout workflowTimeout",
  toolTimeoutMs: "stepTimeout",
  storeInstructions: "storePrompt storePrompts recordInstructions recordPrompts",
  threadId: "conversationId chatId sessionId",
  runId: "id workflowId jobId",
  parentRunId: "parent",
  onBusy: "multitaskStrategy ifBusy",
  "limit: { key, max }": "concurrency concurrencyKey concurrencyLimit",
  concurrency: "maxConcurrency maxConcurrent parallelism workers limit max",
  max: "limit concurrency",
  metadata: "meta tags labels memo",
  access: "apiKey accessKey accessToken token key ticket auth",
  tenant: "namespace",
  zone: "timezone tz",
  cron: "schedule every pattern interval",
  expiresAt: "expires expiresIn ttl timeout deadline",
  expiresInMs: "expires expiresAt ttl",
  sub: "subject user",
  withinMs: "timeout grace gracePeriod",
  waitMs: "timeout",
  after: "from offset cursor since lastEventId",
  from: "after offset cursor since next",
  since: "from after",
  until: "to before",
  signal: "abortSignal",
  inputTokens: "promptTokens",
  outputTokens: "completionTokens",
};

const stepMistakes = {
  "step.key inside the function": "idempotencyKey key",
  "step.signal inside the function": "abortSignal",
};

const invokeMistakes = { "noRepeat: [names of tools]": "repeat", "toolTimeoutMs for the tools": "timeoutMs" };

/**
 * The mistakes that are specific to one function: it does the thing in another way, or the name has another meaning
 * there. Keys and values are as in `namesElsewhere`.
 * @type {Partial<Record<OptionsOwner, Record<string, string>>>}
 */
const specificMistakes = {
  step: stepMistakes,
  tool: stepMistakes,
  record: { runId: "key idempotencyKey", "ask and serve": "agent startAt delay delayMs" },
  chatResponse: { stopWith: "abortSignal" },
  handler: { workMs: "timeout timeoutMs maxDuration deadline until untilMs durationMs forMs" },
  result: { "signal: AbortSignal.timeout(ms)": "timeout timeoutMs waitMs" },
  "invoke of the AI SDK": invokeMistakes,
  "invoke of TanStack AI": { ...invokeMistakes, "run.inbox, or the AI SDK": "steer" },
};

/**
 * Returns what to write instead of an unknown option, if that is certain.
 * @param {OptionsOwner} owner
 * @param {string} name
 */
export function adviceFor(owner, name) {
  const names = /** @type {readonly string[]} */ (optionNames[owner]);
  for (const [advice, wrongNames] of Object.entries(specificMistakes[owner] ?? {})) {
    if (wrongNames.split(" ").includes(name)) return advice;
  }
  for (const [advice, wrongNames] of Object.entries(namesElsewhere)) {
    if (names.includes(suggestedOptionIn(advice)) && wrongNames.split(" ").map(stem).includes(stem(name)))
      return advice;
  }
  return nearMiss(name, names);
}

/**
 * Returns the option with which an advice begins.
 * @param {string} advice
 */
export const suggestedOptionIn = (advice) => advice.split(/[ :]/)[0];
