// Random runs with few different ids, so that there are many conflicts: ids that are opened again, results
// without calls, chunks between other events, and snapshots during a message. The same seed always gives the
// same run.
function random(seed) {
  // mulberry32
  return () => {
    seed = (seed + 0x6d2b79f5) | 0;
    let t = Math.imul(seed ^ (seed >>> 15), 1 | seed);
    t = (t + Math.imul(t ^ (t >>> 7), 61 | t)) ^ t;
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296;
  };
}

export function generate(seed, length) {
  const rnd = random(seed);
  const pick = (...a) => a[Math.floor(rnd() * a.length)];
  const maybe = (name, ...a) => (rnd() < 0.3 ? { [name]: pick(...a) } : {});
  const mid = () => pick("a", "b", "c", "é", "c1");
  const cid = () => pick("c1", "c2", "c3", "a");
  const sub = () => maybe("subagentRunId", "s1", "s2");
  const delta = () => pick("", "x", "y\n", "\ud83d", "\ude00", '"q"', "\\", "中");
  const meta = () => maybe("metadata", { k: 1 }, { k: null, l: [1] }, { l: { m: 2 } }, {});
  const part = () =>
    pick(
      { type: "text", text: "t", extra: 1 },
      { type: "hologram" },
      { type: "image", source: { type: "url", value: "u", zoom: 2 } },
      { type: "audio", source: { type: "tape" } },
    );
  const content = () => pick("r", "", [part(), part()], []);
  const value = () => pick(0, 1, -2.5, "s", null, true, [], {}, [1, [2]], { a: { b: 1 } }, { x: [1, 2, 3] });
  const pointer = () =>
    pick("", "/a", "/x", "/a/b", "/x/0", "/x/-", "/x/1", "/x/01", "/x/7", "/a/b/c", "/~0", "/~1/y", "/x/", "/");
  // The client checks no path in the document 0, so there it accepts patches that RFC 6902 rejects.
  const valueAt = (path) => {
    const drawn = value();
    return path === "" && drawn === 0 ? 2 : drawn;
  };
  const write = (op, path) => ({ op, path, value: valueAt(path) });
  const patch = () =>
    Array.from({ length: pick(1, 1, 2, 3) }, () =>
      pick(
        () => write("add", pointer()),
        () => write("add", pointer()),
        () => write("replace", pointer()),
        () => ({ op: "remove", path: pointer() }),
        // Two operations would not give valid JSON. A copy to the root from a path that does not exist makes the
        // client's document undefined. A move of the root into itself makes a cycle.
        () => ({ op: "copy", from: pointer(), path: pointer() || "/x" }),
        () => ({ op: "move", from: pointer() || "/a", path: pointer() || "/x" }),
        () => ({ op: "test", path: pointer(), value: value() }),
        () => ({ op: "wish", path: pointer() }),
      )(),
    );
  const call = () => ({
    id: cid(),
    type: "function",
    function: { name: pick("f", "g"), arguments: pick("", "{}") },
    ...meta(),
  });
  const message = () =>
    pick(
      () => ({ id: mid(), role: "user", content: content(), color: "red", ...meta() }),
      () => ({ id: mid(), role: pick("system", "developer"), content: "s", ...maybe("name", "n") }),
      () => ({
        id: mid(),
        role: "assistant",
        ...maybe("content", "hi"),
        ...maybe("toolCalls", [call()], [call(), call()], []),
        ...sub(),
      }),
      () => ({ id: mid(), role: "tool", toolCallId: cid(), content: content(), ...maybe("error", "e") }),
      () => ({ id: mid(), role: "reasoning", content: "why", ...maybe("encryptedValue", "z") }),
      () => ({ id: mid(), role: "activity", activityType: pick("plan", "map"), content: { x: [1] } }),
      () => ({ id: pick("n1", "n2"), role: "narrator", content: "?" }),
    )(); // the client knows neither this role nor the id
  const messages = () => Array.from({ length: pick(0, 1, 2, 4) }, message);
  const authority = () =>
    maybe(
      "metadata",
      { "@ag-ui/client": { authoritativeActivityTypes: pick(null, ["plan"], [], "x") } },
      { "@ag-ui/client": pick({}, 1) },
    );
  const events = [
    () => ({
      type: "TEXT_MESSAGE_START",
      messageId: mid(),
      ...maybe("role", "user", "system"),
      ...maybe("name", "n"),
      ...sub(),
      ...meta(),
    }),
    () => ({ type: "TEXT_MESSAGE_CONTENT", messageId: mid(), delta: delta(), ...meta(), unknown: 1 }),
    () => ({ type: "TEXT_MESSAGE_END", messageId: mid(), ...meta() }),
    () => ({ type: "TEXT_MESSAGE_CHUNK", messageId: mid(), ...maybe("delta", delta()), ...sub(), ...meta() }),
    () => ({ type: "TEXT_MESSAGE_CHUNK", messageId: "chunky", ...maybe("delta", delta()), ...maybe("rawEvent", {}) }),
    () => ({
      type: "TOOL_CALL_START",
      toolCallId: cid(),
      toolCallName: pick("f", "g"),
      ...maybe("parentMessageId", mid(), ""),
      ...sub(),
      ...meta(),
    }),
    () => ({ type: "TOOL_CALL_ARGS", toolCallId: cid(), delta: delta(), ...meta() }),
    () => ({ type: "TOOL_CALL_END", toolCallId: cid(), ...meta() }),
    () => ({ type: "TOOL_CALL_CHUNK", toolCallId: cid(), toolCallName: "f", ...maybe("delta", delta()), ...meta() }),
    () => ({
      type: "TOOL_CALL_RESULT",
      messageId: pick("r1", "r2", mid()),
      toolCallId: cid(),
      content: content(),
      ...sub(),
      ...meta(),
    }),
    () => ({ type: "REASONING_MESSAGE_START", messageId: mid(), role: "reasoning", ...sub() }),
    () => ({ type: "REASONING_MESSAGE_CONTENT", messageId: mid(), delta: delta() }),
    () => ({ type: "REASONING_MESSAGE_END", messageId: mid(), ...meta() }),
    () => ({ type: "REASONING_MESSAGE_CHUNK", messageId: pick("why", mid()), ...maybe("delta", delta()) }),
    () => ({
      type: "REASONING_ENCRYPTED_VALUE",
      subtype: pick("message", "tool-call"),
      entityId: pick(mid(), cid()),
      encryptedValue: pick("e1", "e2"),
    }),
    () => ({
      type: "ACTIVITY_SNAPSHOT",
      messageId: pick("act", mid()),
      activityType: pick("plan", "map"),
      content: { x: [1, 2], a: {} },
      ...maybe("replace", true, false),
      ...sub(),
      ...meta(),
    }),
    () => ({
      type: "ACTIVITY_DELTA",
      messageId: pick("act", mid()),
      activityType: pick("plan", "map"),
      patch: patch(),
      ...meta(),
    }),
    () => ({ type: "STATE_SNAPSHOT", snapshot: valueAt("") }),
    () => ({ type: "STATE_DELTA", delta: patch() }),
    () => ({ type: "STATE_DELTA", delta: patch() }),
    () => ({ type: "RAW", event: 1 }),
    () => ({ type: "CUSTOM", name: "n", value: null, ...sub() }),
    () => ({ type: "STEP_STARTED", stepName: "s" }),
    () => ({ type: "SUBAGENT_STARTED", subagentRunId: pick("s1", "s2"), name: "n" }),
    () => ({ type: "SUBAGENT_FINISHED", subagentRunId: pick("s1", "s2") }),
    () => ({ type: "NOVELTY", messageId: mid() }),
    () => ({ type: "THINKING_TEXT_MESSAGE_CONTENT", delta: "hm" }),
  ];
  // A chunk without an id is valid only while its stream is open. Otherwise the client fails. So these chunks
  // mostly come directly after an event that opens a stream.
  const bare = { TEXT_MESSAGE_CHUNK: 1, TOOL_CALL_CHUNK: 1, REASONING_MESSAGE_CHUNK: 1 };
  const run = [
    { type: "RUN_STARTED", threadId: "t", runId: "r", input: { threadId: "t", runId: "r", messages: messages() } },
  ];
  while (run.length < length) {
    const last = run.at(-1);
    if (bare[last.type] && rnd() < 0.5) {
      run.push({
        type: last.type,
        delta: delta(),
        ...meta(),
        ...(last.subagentRunId ? { subagentRunId: last.subagentRunId } : {}),
      });
    } else if (rnd() < 0.05) {
      run.push({ type: "MESSAGES_SNAPSHOT", messages: messages(), ...authority() });
    } else if (rnd() < 0.03) {
      run.push(
        { type: "RUN_ERROR", message: "m" },
        {
          type: "RUN_STARTED",
          threadId: "t",
          runId: "r2",
          input: { threadId: "t", runId: "r2", messages: messages() },
        },
      );
    } else {
      run.push(pick(...events)());
    }
  }
  return run;
}

// generateLegal creates a run that the verifier accepts. Everything that is opened is also closed. Chunk
// streams come with and without ids. Subagents and steps are nested.
export function generateLegal(seed) {
  const rnd = random(seed);
  const pick = (...a) => a[Math.floor(rnd() * a.length)];
  let n = 0;
  const run = [{ type: "RUN_STARTED", threadId: "t", runId: "r" }];
  const open = []; // each has next(), which returns an event, or null when it is closed
  const delta = () => pick("a", "\ud83d", "\ude00", "", "b c");
  const stream = (start, content, end) => {
    let left = pick(0, 1, 3);
    run.push(start);
    open.push(() => (left-- > 0 ? { ...content, delta: delta() } : end));
  };
  const openers = [
    () => {
      const messageId = `m${n++}`;
      stream(
        { type: "TEXT_MESSAGE_START", messageId, role: pick("assistant", "user") },
        { type: "TEXT_MESSAGE_CONTENT", messageId },
        { type: "TEXT_MESSAGE_END", messageId, metadata: { n } },
      );
    },
    () => {
      const toolCallId = `c${n++}`;
      stream(
        {
          type: "TOOL_CALL_START",
          toolCallId,
          toolCallName: "f",
          metadata: { at: n },
          ...(rnd() < 0.5 ? { parentMessageId: `m${pick(0, 1, n)}` } : {}),
        },
        { type: "TOOL_CALL_ARGS", toolCallId },
        { type: "TOOL_CALL_END", toolCallId },
      );
    },
    () => {
      const messageId = `m${n++}`;
      stream(
        { type: "REASONING_MESSAGE_START", messageId, role: "reasoning" },
        { type: "REASONING_MESSAGE_CONTENT", messageId },
        { type: "REASONING_MESSAGE_END", messageId },
      );
    },
    () => {
      const messageId = `span${n++}`;
      run.push({ type: "REASONING_START", messageId });
      open.push(() => ({ type: "REASONING_END", messageId }));
    },
    () => {
      const stepName = `s${n++}`;
      run.push({ type: "STEP_STARTED", stepName });
      open.push(() => ({ type: "STEP_FINISHED", stepName }));
    },
    () => {
      const subagentRunId = `sub${n++}`;
      run.push({
        type: "SUBAGENT_STARTED",
        subagentRunId,
        name: "n",
        ...(n > 3 && subs.length ? { parentSubagentRunId: pick(...subs) } : {}),
      });
      subs.push(subagentRunId);
      const messageId = `m${n++}`;
      stream(
        { type: "TEXT_MESSAGE_START", messageId, subagentRunId },
        { type: "TEXT_MESSAGE_CONTENT", messageId, subagentRunId },
        { type: "TEXT_MESSAGE_END", messageId, subagentRunId },
      );
      open.push(() => ({ type: "SUBAGENT_FINISHED", subagentRunId }));
    },
    () => {
      const sub = rnd() < 0.3 && subs.length ? { subagentRunId: pick(...subs) } : {};
      const [first, rest] = pick(
        [{ type: "TEXT_MESSAGE_CHUNK", messageId: `k${n++}`, name: "n" }, { type: "TEXT_MESSAGE_CHUNK" }],
        [
          { type: "TOOL_CALL_CHUNK", toolCallId: `k${n++}`, toolCallName: "g", parentMessageId: "m0" },
          { type: "TOOL_CALL_CHUNK" },
        ],
        [{ type: "REASONING_MESSAGE_CHUNK", messageId: `k${n++}` }, { type: "REASONING_MESSAGE_CHUNK" }],
      );
      if (sub.subagentRunId && first.parentMessageId) delete first.parentMessageId;
      run.push({ ...first, ...sub, delta: delta() });
      for (let i = pick(0, 1, 3); i > 0; i--) {
        if (rnd() < 0.3) run.push({ type: "RAW", event: i });
        run.push({ ...rest, ...sub, delta: delta() });
      }
    },
    () =>
      run.push({ type: "TOOL_CALL_RESULT", messageId: `m${n++}`, toolCallId: `c${pick(0, 1, n - 1)}`, content: "r" }),
    () => run.push({ type: "STATE_DELTA", delta: [{ op: "add", path: `/k${n++}`, value: n }] }),
    () => run.push({ type: "ACTIVITY_SNAPSHOT", messageId: "act", activityType: "plan", content: { i: n } }),
    () =>
      run.push({
        type: "ACTIVITY_DELTA",
        messageId: "act",
        activityType: "plan",
        patch: [{ op: "add", path: "/j", value: n }],
      }),
  ];
  const subs = [];
  for (let i = 0; i < 30; i++) {
    if (open.length && rnd() < 0.6) {
      const at = Math.floor(rnd() * open.length);
      const e = open[at]();
      run.push(e);
      if (/_END|FINISHED/.test(e.type)) open.splice(at, 1);
    } else pick(...openers)();
  }
  while (open.length) {
    const e = open[0]();
    run.push(e);
    if (/_END|FINISHED/.test(e.type)) open.shift();
  }
  run.push({ type: "RUN_FINISHED", threadId: "t", runId: "r" });
  return run;
}

// anySequence creates a run that a strict run accepts. Texts and calls are complete. Steps, reasoning spans,
// subagents and the owners of events are random. Ids and the run's input are often missing.
export function anySequence(seed) {
  const rnd = random(seed);
  const pick = (...a) => a[Math.floor(rnd() * a.length)];
  const some = (members) => Object.fromEntries(Object.entries(members).filter(() => rnd() < 0.5));
  const sub = () => (rnd() < 0.3 ? { subagentRunId: pick("s1", "s2", "s3") } : {});
  const input = () =>
    pick(
      {},
      { messages: [{ id: "u", role: "user", content: "?" }] },
      { threadId: "t", state: {} },
      { runId: "r", messages: [] },
    );
  const run = [{ type: "RUN_STARTED", ...some({ threadId: "t", runId: "r", input: input() }) }];
  const open = new Map(); // what must be closed: its id, and the event that closes it
  const streams = [
    () => {
      const messageId = pick("a", "b", "c");
      return [
        "text " + messageId,
        { type: "TEXT_MESSAGE_START", messageId, ...sub() },
        () => ({ type: "TEXT_MESSAGE_CONTENT", messageId, delta: "x", ...sub() }),
        () => ({ type: "TEXT_MESSAGE_END", messageId, ...sub() }),
      ];
    },
    () => {
      const toolCallId = pick("a", "b");
      return [
        "call " + toolCallId,
        {
          type: "TOOL_CALL_START",
          toolCallId,
          toolCallName: "f",
          ...some({ parentMessageId: pick("a", "b") }),
          ...sub(),
        },
        () => ({ type: "TOOL_CALL_ARGS", toolCallId, delta: "1", ...sub() }),
        () => ({ type: "TOOL_CALL_END", toolCallId, ...sub() }),
      ];
    },
    () => {
      const messageId = pick("w", "v");
      return [
        "reasoning " + messageId,
        { type: "REASONING_MESSAGE_START", messageId, role: "reasoning", ...sub() },
        () => ({ type: "REASONING_MESSAGE_CONTENT", messageId, delta: "y", ...sub() }),
        () => ({ type: "REASONING_MESSAGE_END", messageId, ...sub() }),
      ];
    },
  ];
  const loose = [
    () => ({ type: "STEP_STARTED", stepName: pick("p", "q"), ...sub() }),
    () => ({ type: "STEP_FINISHED", stepName: pick("p", "q"), ...sub() }),
    () => ({
      type: "SUBAGENT_STARTED",
      subagentRunId: pick("s1", "s2"),
      name: "n",
      ...some({ parentSubagentRunId: pick("s2", "s3") }),
    }),
    () => ({ type: pick("SUBAGENT_FINISHED"), subagentRunId: pick("s1", "s2", "s3") }),
    () => ({ type: "SUBAGENT_ERROR", subagentRunId: pick("s1", "s2", "s3"), message: "m" }),
    () => ({ type: "REASONING_START", messageId: pick("w", "v") }),
    () => ({ type: "REASONING_END", messageId: pick("w", "v") }),
    () => ({
      type: pick("THINKING_START", "THINKING_END", "THINKING_TEXT_MESSAGE_START", "THINKING_TEXT_MESSAGE_END"),
    }),
    () => ({ type: "THINKING_TEXT_MESSAGE_CONTENT", delta: "z" }),
    () => ({ type: "TEXT_MESSAGE_CHUNK", messageId: pick("k1", "k2"), delta: "c", ...some({ name: "n" }), ...sub() }),
    () => ({
      type: "TOOL_CALL_CHUNK",
      toolCallId: pick("k1", "k2"),
      toolCallName: "g",
      delta: "2",
      ...some({ parentMessageId: "a" }),
    }),
    () => ({ type: "ACTIVITY_SNAPSHOT", messageId: "act", activityType: "plan", content: {}, ...sub() }),
    () => ({
      type: "ACTIVITY_DELTA",
      messageId: "act",
      activityType: "plan",
      patch: [{ op: "add", path: "/a", value: 1 }],
      ...sub(),
    }),
    () => ({
      type: "REASONING_ENCRYPTED_VALUE",
      subtype: pick("message", "tool-call"),
      entityId: pick("a", "w"),
      encryptedValue: "e",
      ...sub(),
    }),
    () => ({ type: "CUSTOM", name: "n", value: 1, ...sub() }),
    () => ({ type: "STATE_DELTA", delta: [{ op: "add", path: "/k", value: 1 }], ...sub() }),
  ];
  for (let i = 0; i < 50; i++) {
    if (rnd() < 0.5) {
      run.push(pick(...loose)());
      continue;
    }
    const [name, start, more, end] = pick(...streams)();
    if (!open.has(name)) {
      run.push(start);
      open.set(name, end);
    } else if (rnd() < 0.6) run.push(more());
    else {
      run.push(end());
      open.delete(name);
    }
  }
  for (const end of open.values()) run.push(end());
  run.push({ type: "RUN_FINISHED", ...some({ threadId: "t", runId: "r" }) });
  return run;
}
