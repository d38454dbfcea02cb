// Lists the names of all options, and checks the options that a program passes. No other name is silently ignored: a
// certain mistake is rejected, and any other unknown name gets a warning.
import { warnOnce } from "../warnings.js";
import { warnOfValues } from "./value-warnings.js";
import { nearMiss, stem } from "./name-suggestions.js";

const filter = /** @type {const} */ (["prefix", "agent", "metadata", "since", "until", "signal"]);
const client = /** @type {const} */ ([
  "holder",
  "leaseMs",
  "takeoverMs",
  "keepWaiting",
  "maxTakeovers",
  "fetch",
  "headers",
  "access",
  "tenant",
  "onRetry",
  "globalHooks",
]);
const ask = /** @type {const} */ ([
  "key",
  "runId",
  "threadId",
  "onBusy",
  "agent",
  "startAt",
  "limit",
  "timeoutMs",
  "retainMs",
  "parentRunId",
  "newBranch",
  "metadata",
  "takeoverMs",
  "keepWaiting",
  "priority",
  "signal",
]);
const step = /** @type {const} */ (["repeat", "retry", "timeoutMs"]);
const modelCall = /** @type {const} */ (["fetch", "retry", "timeoutMs", "silent", "storeInstructions"]);
const invoke = /** @type {const} */ ([
  "noRepeat",
  "toolTimeoutMs",
  "allowUntrustedInstructions",
  "approvalsNeed",
  "storeInstructions",
]);
const hiding = /** @type {const} */ (["sendReasoning", "sendSources", "onError", "redactToolErrors"]);

/** The options of each function. A test compares them with the declarations. */
export const optionNames = /** @type {const} */ ({
  runlog: client,
  record: [
    "runId",
    "threadId",
    "input",
    "onTakeover",
    "result",
    "waitMs",
    "onBusy",
    "parentRunId",
    "metadata",
    "leaseMs",
    "takeoverMs",
    "signal",
  ],
  ask,
  submit: [
    "threadId",
    "key",
    "shownRunId",
    "parentRunId",
    "agent",
    "limit",
    "timeoutMs",
    "retainMs",
    "metadata",
    "takeoverMs",
    "keepWaiting",
    "priority",
    "signal",
  ],
  retry: ["force", "from", "retryKept", "signal"],
  serve: ["prefix", "agent", "concurrency", "idleMs", "onTakeover", "result", "summarize", "onEnd", "signal"],
  handler: [
    "workMs",
    "withinMs",
    "prefix",
    "agent",
    "concurrency",
    "idleMs",
    "onTakeover",
    "result",
    "summarize",
    "onEnd",
  ],
  check: ["agent", "prefix", "max", "summarize", "signal"],
  result: ["agent", "signal"],
  tail: ["after", "live", "signal"],
  follow: ["after", "signal"],
  connect: ["scope", "signal"],
  run: ["signal"],
  transcript: ["scope", "signal"],
  thread: ["signal"],
  history: ["turns", "before", "signal"],
  search: [...filter, "threadPrefix", "threadId", "status", "tool", "limit", "cursor"],
  stats: [...filter, "threadPrefix", "threadId", "status", "tool"],
  threads: [...filter, "summary", "children"],
  runs: [...filter, "threadPrefix", "threadId", "status", "minDurationMs", "summary"],
  interrupts: ["prefix", "threadId", "agent", "status", "signal"],
  changes: ["from", "prefix", "threadPrefix", "edits", "signal"],
  sync: ["from", "prefix", "threadPrefix", "signal"],
  schedule: ["cron", "zone", "paused", "agent", "limit", "priority", "timeoutMs", "retainMs", "metadata", "signal"],
  schedules: ["prefix", "signal"],
  unschedule: ["signal"],
  patchRun: ["metadata", "retainMs", "signal"],
  patchThread: ["metadata", "signal"],
  deleteThread: ["cancel", "children", "signal"],
  cancel: ["reason", "withinMs", "signal"],
  ticket: ["expiresInMs", "sub", "signal"],
  drain: ["withinMs"],

  step,
  tool: step,
  inbox: ["waitMs", "signal"],
  call: ["agent", "limit", "timeoutMs", "metadata"],
  defer: ["agent", "limit", "on"],
  interrupt: ["reason", "message", "toolCallId", "expiresAt", "needs", "expects"],
  usage: [
    "provider",
    "model",
    "inputTokens",
    "outputTokens",
    "totalTokens",
    "reasoningTokens",
    "cachedInputTokens",
    "cacheWriteInputTokens",
  ],

  "the retry of a step": ["attempts", "delayMs", "when"],
  summarize: ["aboveChars", "keepChars", "write"],
  limit: ["key", "max"],
  "a grant": ["may", "thread", "run", "epoch", "stream", "prefix", "runs"],

  "invoke of the AI SDK": [...invoke, "steer", "allowUntrustedEdits"],
  toModelMessages: ["tools", "allowUntrustedInstructions"],
  chatResponse: ["answerId", "body", "stopWith", "trusted", "fromTable", "fromPage", "waitMs", ...hiding, ...ask],
  resumeResponse: ["lacks", "endedWithinMs", "waitMs", "signal", ...hiding],
  stopChat: ["waitMs", "signal"],
  answerOf: hiding,
  watch: ["onError", "onQueue", "turns", "onOlder", "waitMs"],
  "invoke of TanStack AI": invoke,
  toChatMessages: ["allowUntrustedInstructions"],
  tailChunks: ["signal"],
  runlogPersistence: [...client, "prefix"],
  durability: ["attach", "offset"],
  fetchFor: modelCall,
  createDurableFetch: modelCall,
  historyFor: ["maxChars", "thinking", "model"],
});

/** @typedef {keyof typeof optionNames} OptionsOwner a function with options, or an option with fields */

/**
 * Further names that are no mistakes. The cluster reads those of `ask`, and `connect` gets the second argument of
 * `fetch`.
 * @type {Partial<Record<OptionsOwner, string[]>>}
 */
const tolerated = { ask: ["grammar"], connect: ["method", "headers", "body", "credentials", "cache", "mode"] };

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
 * Throws for an option that was certainly meant as another one, and warns once about other unknown options.
 * @template T
 * @param {OptionsOwner} owner
 * @param {T} options
 * @returns {NonNullable<T>} `{}` if there are none
 */
export function checkOptions(owner, options) {
  if (options === undefined || options === null) return /** @type {any} */ ({});
  if (typeof options !== "object" || Array.isArray(options) || options instanceof AbortSignal) {
    warnOnce(`the options of ${owner} must be an object with ${listOf(optionNames[owner], "or")}`);
    return options;
  }
  rejectMistakes(owner, options);
  warnOfUnknown(owner, options);
  warnOfValues(owner, optionNames[owner], options);
  return options;
}

/**
 * Warns if a function without options gets some. It ignores what `map` or an event emitter passes to a callback.
 * @param {string} name
 * @param {unknown[]} extra the arguments after the last parameter
 * @param {string} [advice]
 */
export function warnOfOptions(name, [options], advice = "It ignores them") {
  if (options?.constructor === Object && Object.keys(options).length > 0) warnOnce(`${name} has no options. ${advice}`);
}

/**
 * Throws for an option that was certainly meant as another one. It ignores other unknown options, so it also suits
 * functions that pass them on to a framework.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function rejectMistakes(owner, options) {
  for (const name of unknownIn(owner, options)) {
    const advice = adviceFor(owner, name);
    // A program that also gives the right option has passed an object with further fields.
    if (advice && /** @type {any} */ (options)[optionIn(advice)] === undefined)
      throw new TypeError(`runlog: ${unknownOptionMessage(owner, name)}`);
  }
}

/**
 * Throws for every unknown option.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function rejectUnknown(owner, options) {
  const [name] = unknownIn(owner, options);
  if (name !== undefined) throw new TypeError(`runlog: ${unknownOptionMessage(owner, name)}`);
}

/**
 * Warns about unknown options. It never throws, so it suits functions that are called after an effect.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function warnOfUnknown(owner, options) {
  for (const name of unknownIn(owner, options)) warnOnce(unknownOptionMessage(owner, name));
}

/**
 * @param {OptionsOwner} owner
 * @param {any} options
 */
function unknownIn(owner, options) {
  const names = /** @type {readonly string[]} */ (optionNames[owner]);
  return Object.keys(options).filter(
    (name) => !names.includes(name) && options[name] !== undefined && !tolerated[owner]?.includes(name),
  );
}

/**
 * @param {OptionsOwner} owner
 * @param {string} name
 */
function unknownOptionMessage(owner, name) {
  const advice = adviceFor(owner, name);
  const remedy = advice ? `Use ${advice}` : `It takes only ${listOf(optionNames[owner])}`;
  return `${owner} has no option ${JSON.stringify(name)}. ${remedy}`;
}

/**
 * Returns what to write instead of an unknown option, if that is certain.
 * @param {OptionsOwner} owner
 * @param {string} name
 */
function adviceFor(owner, name) {
  const names = /** @type {readonly string[]} */ (optionNames[owner]);
  const specific = Object.entries(specificMistakes[owner] ?? {}).find(([, wrongNames]) =>
    wrongNames.split(" ").includes(name),
  );
  const fromElsewhere = Object.entries(namesElsewhere).find(
    ([advice, wrongNames]) =>
      names.includes(optionIn(advice)) && wrongNames.split(" ").some((other) => stem(other) === stem(name)),
  );
  return (specific ?? fromElsewhere)?.[0] ?? nearMiss(name, names);
}

/**
 * Returns the option with which an advice begins.
 * @param {string} advice
 */
const optionIn = (advice) => advice.split(/[ :]/)[0];

/**
 * Joins names for a sentence, as in "a, b and c".
 * @param {readonly string[]} names
 */
export const listOf = (names, last = "and") => names.join(", ").replace(/, (?=\w+$)/, ` ${last} `);
