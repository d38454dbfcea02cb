// What real agents do and generateLegal does not. Each habit changes a run, so that the tests reach the same rules
// without the recordings.

const call = (toolCallId, start = { toolCallName: "f" }) => [
  { type: "TOOL_CALL_START", toolCallId, ...start },
  { type: "TOOL_CALL_ARGS", toolCallId, delta: '{"n":0}' },
  { type: "TOOL_CALL_END", toolCallId },
];
const result = (toolCallId, messageId) => ({ type: "TOOL_CALL_RESULT", toolCallId, messageId, content: "r" });
const chunk = (messageId, delta) => ({ type: "TEXT_MESSAGE_CHUNK", messageId, delta });
const beforeEnd =
  (...added) =>
  (events) =>
    events.toSpliced(-1, 0, ...added);

export const habits = {
  "optional members": (events) =>
    events
      .with(-1, { ...events.at(-1), result: { done: true } })
      .map((e, i) => ({ ...e, timestamp: 1_700_000_000_000 + i, rawEvent: { i } })),
  "an id in each chunk": beforeEnd(...["Grüße\n", '"é"\t', "中°\n", "ü\\ü"].map((delta) => chunk("long", delta)), {
    type: "STATE_SNAPSHOT",
    snapshot: { count: 0, done: false, next: null },
  }),
  "missing members": beforeEnd(...call("x", {}), ...call("y"), ...call("z"), result("x"), result("y"), {
    ...result("z"),
    content: undefined,
  }),
  "repeated starts": beforeEnd(
    ...call("x"),
    ...call("x"),
    result("x", "once"),
    ...["START", "START", "END"].map((part) => ({ type: `TEXT_MESSAGE_${part}`, messageId: "twice" })),
  ),
  "a snapshot that drops calls": beforeEnd(...call("x"), {
    type: "MESSAGES_SNAPSHOT",
    messages: [
      {
        id: "silent",
        role: "assistant",
        toolCalls: [{ id: "y", type: "function", function: { name: "f", arguments: "{}" } }],
      },
      { id: "orphan", role: "tool", toolCallId: "x", content: "r" },
    ],
  }),
  "an unknown event and an error": (events) =>
    events.toSpliced(-1, 1, { type: "NOVELTY" }, { type: "RUN_ERROR", message: "m", code: "busy" }),
};
