// What steps promise for every program, whichever hosts have died in it.
import assert from "node:assert/strict";
import { keyOf, localNameOf } from "./play.js";

/**
 * @import { Run, StepRecord } from "./play.js"
 * @import { Message } from "./processes.js"
 */

export const interruptedResult = '{"status":"interrupted","reason":"host_lost"}';
export const cancelledResult = '{"status":"interrupted","reason":"cancelled"}';

/**
 * Returns what a step has given to its caller, or a tool to readers, in the same form for all languages.
 * @param {{ value?: unknown, error?: string, interrupted?: boolean }} outcome
 */
export function textOf({ value, error, interrupted }) {
  if (interrupted || value === interruptedResult) return "interrupted";
  if (value === cancelledResult) return "cancelled";
  return (error ?? (typeof value === "string" ? value : JSON.stringify(value))).replace(/^\w*Error: /, "failed: ");
}

/**
 * @param {Run} run
 * @param {Message["kind"]} kind
 * @param {string} label
 */
const told = (run, kind, label) =>
  run.jobs.flatMap((job) => job.all(kind, label).map((message) => ({ ...message, epoch: job.epoch })));

/**
 * Checks a run that has ended without a failure.
 * @param {Run} run
 */
export async function checkPromises(run) {
  const [records, events, messages, state] = await Promise.all([
    run.records(),
    run.events(),
    run.messages(),
    run.read(),
  ]);
  checkAgreement(run);
  const endings = [...run.steps.values()].map((step) => ({ step, ...checkStep(run, step, records) }));
  const keys = endings.flatMap(({ key }) => key ?? []);
  assert.equal(new Set(keys).size, keys.length, "each step has its own key");
  const finished = endings.filter(({ text }) => text !== undefined).sort((a, b) => a.at - b.at);
  const succeeded = finished.filter(({ word, step }) => word && !step.fails);

  assert.deepEqual(
    events.filter(({ type }) => type === "CUSTOM").map(({ value }) => value),
    succeeded.map(({ word }) => word),
    "the events of a step are stored with its result, or never",
  );
  assert.deepEqual(
    messages
      .flatMap(({ toolCalls = [] }) =>
        toolCalls.map((/** @type {any} */ call) => [call.id, JSON.parse(call.function.arguments).word]),
      )
      .sort(),
    succeeded.flatMap(({ step, word }) => (step.calls ?? []).map((id) => [id, word])).sort(),
    "so are its calls",
  );
  assert.deepEqual(
    messages.filter(({ role, content }) => role === "assistant" && content).map(({ content }) => content),
    inOrderOfText(
      events,
      succeeded.filter(({ step }) => step.speaks).map(({ word }) => word),
    ).map((word) => `${word}.`),
    "only the text of successful attempts stays",
  );
  assert.deepEqual(
    messages.filter(({ role }) => role === "reasoning").map(({ content }) => content),
    succeeded.filter(({ step, host }) => step.thinks && !host?.endsWith("Python")).map(({ word }) => word),
    "and only their reasoning",
  );

  const tools = finished
    .filter(({ step }) => step.op === "tool")
    .map((tool) => {
      // In the stored runs of level 18, the result of a failed tool is its exception.
      const hidesError = tool.step.fails && tool.text !== "interrupted" && !tool.host?.startsWith("level 18 ");
      return hidesError ? { ...tool, text: "The tool failed." } : tool;
    });
  assert.deepEqual(
    events
      .filter(({ type }) => type === "TOOL_CALL_RESULT")
      .map(({ toolCallId, content, metadata }) => [toolCallId, textOf({ value: content }), metadata]),
    tools.map(({ step, text }) => [
      step.name,
      text,
      text === "interrupted" ? { interrupted: true } : step.fails ? { failed: true } : undefined,
    ]),
    "each tool has one result",
  );
  assert.deepEqual(
    messages
      .filter(({ role }) => role === "tool")
      .map(({ content }) => textOf({ value: content }))
      .sort(),
    tools.map(({ text }) => text).sort(),
  );
  assert.deepEqual(
    state.outcome?.interrupts ?? [],
    succeeded
      .filter(({ step }) => step.asks)
      .map(({ step, word }) => ({ id: step.label, reason: "input_required", message: word })),
    "the interrupts of skipped steps are kept",
  );
}

/**
 * @param {any[]} events
 * @param {(string | undefined)[]} words
 */
function inOrderOfText(events, words) {
  const place = (/** @type {string | undefined} */ word) =>
    events.findIndex(({ type, delta }) => type === "TEXT_MESSAGE_CONTENT" && [word, `${word}.`].includes(delta));
  return words.toSorted((a, b) => place(a) - place(b));
}

/**
 * Checks that all hosts have got the same results, and have chosen the same branches.
 * @param {Run} run
 */
export function checkAgreement(run) {
  /** @type {Map<string, unknown>} */
  const first = new Map();
  for (const message of run.jobs.flatMap((job) => [...job.all("got"), ...job.all("chose")])) {
    const seen =
      message.kind === "chose"
        ? message.branch
        : textOf(message) === "interrupted"
          ? "interrupted"
          : { value: message.value, error: message.error };
    if (!first.has(message.label)) first.set(message.label, seen);
    assert.deepEqual(seen, first.get(message.label), `the hosts disagree about ${message.label}`);
  }
}

/**
 * Compares the attempts at one step with the log. It returns how the step has ended.
 * @param {Run} run
 * @param {import("./program.js").Step} step
 * @param {StepRecord[]} records
 * @returns {{ at: number, key?: string, text?: string, word?: string, host?: string }} `at`: the position of its record
 */
function checkStep(run, { label, ...step }, records) {
  const attempts = told(run, "began", label);
  const got = told(run, "got", label).map(textOf);
  const key = attempts[0]?.key;
  const ownName = localNameOf({ label, ...step });
  const hasOwnName = (/** @type {string | undefined} */ name) => name?.split("/").at(-1)?.startsWith(ownName);
  if (key === undefined) {
    // a host can die between the record `begin` and the call of the function
    assert.ok(
      got.every((text) => step.once && text === "interrupted"),
      `${label} has a result, but has never run`,
    );
    const at = step.op === "tool" && step.once ? records.findIndex((record) => hasOwnName(record.step)) : -1;
    return { at, text: at < 0 ? undefined : "interrupted" };
  }
  const begins = records.filter(({ begin }) => begin && keyOf(run.id, begin) === key);
  const name = begins[0]?.begin;
  if (name === undefined) {
    // a host can also die before the record, unless the step has repeat: false
    assert.ok(!step.once && got.length === 0, `${label} has run without a start record`);
    return { at: -1 };
  }
  assert.ok(hasOwnName(name), `the key of ${label} comes from its name`);
  assert.deepEqual(
    attempts.map((it) => [it.key, it.attempt]),
    attempts.map(({ epoch }) => [key, 1 + begins.filter((begin) => begin.epoch < epoch).length]),
    `${label} keeps its key, and counts its attempts`,
  );
  assert.ok(!step.once || attempts.length === 1, `${label} must not run again`);

  const [end, ...more] = records.filter((record) => record.step === name);
  const last = records.find((record) => record.step === name || record.cancelled === name);
  assert.deepEqual(more, [], `${label} has one result`);
  assert.ok(!last || attempts.every(({ epoch }) => epoch <= last.epoch), `${label} has run after its end`);
  const word = attempts.find(({ epoch }) => epoch === end?.epoch)?.word;
  assert.ok(!end || (end.interrupted ? step.once : word), `the record of ${label} belongs to an attempt`);
  const text =
    end &&
    (end.interrupted ? "interrupted" : step.fails ? `failed: ${word}` : step.json ? JSON.stringify({ word }) : word);
  assert.deepEqual(
    got,
    got.map(() => text),
    `${label} gets its own result`,
  );
  return {
    at: records.indexOf(end),
    key,
    text,
    word,
    host: run.jobs.find(({ epoch }) => epoch === end?.epoch)?.host,
  };
}
