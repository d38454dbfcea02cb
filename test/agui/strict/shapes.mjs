// Valid and invalid forms of every event, created from the published client's own schemas. Each event comes
// with all its fields. Then each field, at any depth, is removed, set to null, or given another type.
import { EventSchema } from "@ag-ui/core/schemas";

/** @typedef {Record<string, unknown>} AnyEvent */
/** @typedef {{def: any, safeParse(v: unknown): {success: boolean}}} Schema a zod schema, as far as it is read here */
/** @typedef {{name: string, event: AnyEvent}} Case */

/**
 * Returns the schema inside of wrappers for optional, nullable or converted values.
 * @param {any} schema
 * @returns {any}
 */
function inner(schema) {
  for (let s = schema; ;) {
    const { def } = s;
    if (["optional", "nullable", "default", "readonly", "catch"].includes(def.type)) s = def.innerType;
    else if (def.type === "pipe") s = def.in;
    else return s;
  }
}

/**
 * Returns valid values of a schema: one, or one for each kind of a union.
 * @param {any} schema
 * @returns {unknown[]}
 */
function samples(schema) {
  const s = inner(schema);
  switch (s.def.type) {
    case "object": {
      /** @type {AnyEvent[]} */
      const all = [{}];
      for (const [name, member] of Object.entries(s.def.shape)) {
        const values = samples(member);
        for (const made of all) made[name] = values[0];
        for (const v of values.slice(1)) all.push({ ...all[0], [name]: v });
      }
      return all;
    }
    case "array":
      return [samples(s.def.element)];
    case "union":
      return s.def.options.flatMap(samples);
    case "literal":
      return [s.def.values[0]];
    case "enum":
      return [Object.values(s.def.entries)[0]];
  }
  return [["s", "/s", 1, true, { k: null }].find((v) => s.safeParse(v).success)];
}

const others = [undefined, null, 7, -1, 1.5, 2 ** 53, "x", "", true, [], {}, ["x"], [{}], { type: "x" }];

/**
 * Returns copies of the value, each with one change.
 * @param {any} schema
 * @param {unknown} value
 * @param {string} path
 * @returns {{name: string, value: unknown}[]}
 */
function variants(schema, value, path) {
  const s = inner(schema);
  if (s.def.type === "union") {
    return s.def.options
      .filter((/** @type {Schema} */ o) => o.safeParse(value).success)
      .flatMap((/** @type {Schema} */ o) => variants(o, value, path));
  }
  if (s.def.type === "array" && Array.isArray(value)) {
    return value.flatMap((v, i) => [
      ...others.slice(1).map((o) => ({ name: `${path}[${i}] ${JSON.stringify(o)}`, value: value.with(i, o) })),
      ...variants(s.def.element, v, `${path}[${i}]`).map((c) => ({ name: c.name, value: value.with(i, c.value) })),
    ]);
  }
  if (s.def.type !== "object") return [];
  const object = /** @type {AnyEvent} */ (value);
  return Object.entries(s.def.shape)
    .filter(([name]) => name !== "type" || path !== "")
    .flatMap(([name, member]) => [
      ...others.map((o) => {
        const changed = { ...object, [name]: o };
        if (o === undefined) delete changed[name];
        return { name: `${path}.${name} ${o === undefined ? "absent" : JSON.stringify(o)}`, value: changed };
      }),
      ...variants(member, object[name], `${path}.${name}`).map((c) => ({
        name: c.name,
        value: { ...object, [name]: c.value },
      })),
    ]);
}

/**
 * Returns all cases.
 * @returns {Case[]}
 */
export function shapes() {
  /** @type {Map<string, Case>} */
  const cases = new Map();
  for (const schema of EventSchema.options) {
    for (const event of /** @type {AnyEvent[]} */ (samples(schema))) {
      for (const c of [{ name: " complete", value: event }, ...variants(schema, event, "")]) {
        const changed = /** @type {AnyEvent} */ (c.value);
        cases.set(JSON.stringify(changed), { name: event.type + c.name, event: changed });
      }
    }
  }
  return [...cases.values()];
}

/**
 * Returns a run in which the event is allowed.
 * @param {AnyEvent} event
 * @returns {AnyEvent[]}
 */
export function around(event) {
  const by = "s"; // the id that all samples use
  const started = { type: "RUN_STARTED", threadId: "t", runId: "r" };
  const finished = { type: "RUN_FINISHED", threadId: "t", runId: "r" };
  /**
   * The event's field, if it is a string. The grammar tracks steps and subagents but does not check them. So the
   * events around this one use the ids that it names.
   */
  const own = (/** @type {string} */ name) =>
    typeof event[name] === "string" ? /** @type {string} */ (event[name]) : by;
  const sub = typeof event.subagentRunId === "string" ? { subagentRunId: event.subagentRunId } : {};
  /** @type {Record<string, [AnyEvent[], AnyEvent[]]>} */
  const frames = {
    TEXT_MESSAGE: [
      [{ type: "TEXT_MESSAGE_START", messageId: by, ...sub }],
      [{ type: "TEXT_MESSAGE_END", messageId: by }],
    ],
    TOOL_CALL: [
      [{ type: "TOOL_CALL_START", toolCallId: by, toolCallName: "f", ...sub }],
      [{ type: "TOOL_CALL_END", toolCallId: by }],
    ],
    REASONING_MESSAGE: [
      [{ type: "REASONING_MESSAGE_START", messageId: by, role: "reasoning", ...sub }],
      [{ type: "REASONING_MESSAGE_END", messageId: by }],
    ],
    REASONING: [[{ type: "REASONING_START", messageId: by, ...sub }], [{ type: "REASONING_END", messageId: by }]],
    STEP: [
      [{ type: "STEP_STARTED", stepName: own("stepName"), ...sub }],
      [{ type: "STEP_FINISHED", stepName: own("stepName"), ...sub }],
    ],
    SUBAGENT: [
      [{ type: "SUBAGENT_STARTED", subagentRunId: own("subagentRunId"), name: "n" }],
      [{ type: "SUBAGENT_FINISHED", subagentRunId: own("subagentRunId") }],
    ],
  };
  const type = String(event.type);
  if (type === "RUN_STARTED") {
    const ids = { ...event };
    if (ids.threadId === by) ids.threadId = "t";
    if (ids.runId === by) ids.runId = "r";
    return [ids, finished];
  }
  if (type === "RUN_FINISHED" || type === "RUN_ERROR") return [started, event];
  const [, kind, part] = /^(.*)_(START|STARTED|CONTENT|ARGS|END|FINISHED|ERROR)$/.exec(type) ?? [];
  const [before, after] = frames[kind] ?? [[], []];
  const opens = /^START/.test(part);
  const closes = /^(END|FINISHED|ERROR)$/.test(part);
  if (type !== "SUBAGENT_STARTED")
    return [started, ...(opens ? [] : before), event, ...(closes ? [] : after), finished];
  // The parent must be another subagent that has started.
  const itself = event.parentSubagentRunId === event.subagentRunId ? { ...event, parentSubagentRunId: "p" } : event;
  const parent =
    typeof itself.parentSubagentRunId === "string"
      ? [
          { type, subagentRunId: itself.parentSubagentRunId, name: "n" },
          { type: "SUBAGENT_FINISHED", subagentRunId: itself.parentSubagentRunId },
        ]
      : [];
  return [started, ...parent, itself, ...after, finished];
}
