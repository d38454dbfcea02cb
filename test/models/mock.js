// A scripted model behind the wire formats of OpenAI (Chat Completions and Responses), Anthropic and Gemini. It needs
// no packages, so the tests of Python use it, too: `node mock.js` prints its address, and ends when its input closes.
//
//   PUT /scripts/NAME    { turns: [{ before, reasoning, text, calls: [{ name, args, id }] }], faults: [] }
//   GET /scripts/NAME    { requests: [{ path, headers, body }] }
//   POST /NAME/…         a request to the model. The end of the path selects the format
//
// A request gets the turn for the number of rounds of tool results after its last user message. The last turn repeats.
// Texts can contain {n} (the number of the request), {question}, {system} and {results}. `before` has items, blocks or
// parts in the provider's own form, with which the reply begins. `ending` is the provider's word for another end than
// the usual one, such as "max_tokens". With "refusal", OpenAI sends the text as a refusal. With `cutsCall`, the JSON of
// the arguments lacks its end. `billed` has the `usage`, the `model` and the `tier` that the reply reports. In
// JavaScript, `turns` can also be a function of the conversation,
// for agents that share a model. Each request uses up one fault:
//
//   null                       none
//   { status, headers, body }  this response
//   { cut: N }                 the stream ends after N frames. A negative N counts from the end
//   { reset: N }               the connection breaks after N frames
//   { hang: N }                nothing comes after N frames
//   { error: N }               the provider's error event comes after N frames
//   { form }                   a whole response in another form: "gzip", "crlf", "comments" or "nulls"
import { createServer } from "node:http";
import process from "node:process";
import { text as readText } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

/** Providers send a few characters at a time, and can split a surrogate pair. */
const pieces = (text = "") => text.match(/[^]{1,4}/g) ?? [];
const jsonOf = (args, isCut) => JSON.stringify(args).slice(0, isCut ? -2 : undefined);
const textIn = (content) =>
  [content ?? []]
    .flat()
    .map((part) => (typeof part === "string" ? part : (part.text ?? "")))
    .join("");
const typed = (frames) => frames.map((frame) => `event: ${frame.type}\ndata: ${JSON.stringify(frame)}\n\n`);
const plain = (frames, end = "\n\n") =>
  frames.map((frame) => `data: ${typeof frame === "string" ? frame : JSON.stringify(frame)}${end}`);

// `read` gives the system text and the conversation as a list of { user }, { result } and {}. `answer` gives the reply
// in both forms.
const chat = {
  read: ({ messages }) => ({
    system: textIn(messages.find(({ role }) => role === "system" || role === "developer")?.content),
    items: messages.map(
      ({ role, content }) => ({ user: { user: textIn(content) }, tool: { result: textIn(content) } })[role] ?? {},
    ),
  }),
  answer({ reasoning, text, calls, ending, cutsCall, billed }, n, { model, stream_options }) {
    const head = {
      id: `chatcmpl-${n}`,
      created: 1_700_000_000,
      model: billed?.model ?? model,
      service_tier: billed?.tier,
      system_fingerprint: "fp_mock",
      novelty: { kept: true },
    };
    const usage = billed?.usage ?? {
      prompt_tokens: 100,
      completion_tokens: 20,
      total_tokens: 120,
      prompt_tokens_details: { cached_tokens: 60 },
      completion_tokens_details: { reasoning_tokens: 5 },
    };
    const toolCalls = calls.map(({ name, args, id }, i) => ({
      id: id ?? `call_${n}_${i}`,
      type: "function",
      function: { name, arguments: jsonOf(args, cutsCall) },
    }));
    const refuses = ending === "refusal";
    const finish_reason = (!refuses && ending) || (calls.length > 0 ? "tool_calls" : "stop");
    const chunk = (delta, finish_reason = null) => ({
      ...head,
      object: "chat.completion.chunk",
      choices: [{ index: 0, delta, logprobs: null, finish_reason }],
      obfuscation: "x7",
    });
    const message = {
      role: "assistant",
      content: refuses ? null : (text ?? null),
      refusal: refuses ? text : null,
      reasoning_content: reasoning,
      tool_calls: calls.length > 0 ? toolCalls : undefined,
    };
    return {
      whole: {
        ...head,
        object: "chat.completion",
        choices: [{ index: 0, message, logprobs: null, finish_reason }],
        usage,
      },
      frames: plain([
        chunk({ role: "assistant", content: text === undefined ? null : "", refusal: null }),
        ...pieces(reasoning).map((piece) => chunk({ reasoning_content: piece })),
        ...pieces(text).map((piece) => chunk({ [refuses ? "refusal" : "content"]: piece })),
        ...toolCalls.flatMap((call, index) => [
          chunk({ tool_calls: [{ index, ...call, function: { ...call.function, arguments: "" } }] }),
          ...pieces(call.function.arguments).map((piece) =>
            chunk({ tool_calls: [{ index, function: { arguments: piece } }] }),
          ),
        ]),
        chunk({}, finish_reason),
        ...(stream_options?.include_usage ? [{ ...chunk(), choices: [], usage }] : []),
        "[DONE]",
      ]),
    };
  },
  error: plain([{ error: { message: "The server had an error", type: "server_error", param: null, code: null } }]),
};

const responses = {
  read: ({ instructions, input }) => {
    const items = typeof input === "string" ? [{ role: "user", content: input }] : input;
    return {
      system: instructions ?? textIn(items.find(({ role }) => role === "system" || role === "developer")?.content),
      items: items.map(({ role, content, type, output }) =>
        role === "user" ? { user: textIn(content) } : type === "function_call_output" ? { result: textIn(output) } : {},
      ),
    };
  },
  answer({ before, reasoning, text, calls, ending, cutsCall, billed }, n, { model, instructions = null, tools = [] }) {
    const refuses = ending === "refusal";
    const status = ending && !refuses ? "incomplete" : "completed";
    const output = [
      ...before,
      ...(reasoning
        ? [
            {
              id: `rs_${n}`,
              type: "reasoning",
              summary: [{ type: "summary_text", text: reasoning }],
              encrypted_content: `gAAAAA${n}`,
            },
          ]
        : []),
      ...(text
        ? [
            {
              id: `msg_${n}`,
              type: "message",
              status: "completed",
              role: "assistant",
              phase: "final_answer",
              content: [
                refuses
                  ? { type: "refusal", refusal: text }
                  : { type: "output_text", text, annotations: [], logprobs: [] },
              ],
            },
          ]
        : []),
      ...calls.map(({ name, args, id }, i) => ({
        id: `fc_${n}_${i}`,
        type: "function_call",
        status,
        call_id: id ?? `call_${n}_${i}`,
        name,
        arguments: jsonOf(args, cutsCall),
      })),
    ];
    const usage = billed?.usage ?? {
      input_tokens: 100,
      input_tokens_details: { cached_tokens: 60 },
      output_tokens: 20,
      output_tokens_details: { reasoning_tokens: 5 },
      total_tokens: 120,
    };
    const whole = {
      id: `resp_${n}`,
      object: "response",
      created_at: 1_700_000_000,
      status,
      error: null,
      incomplete_details: status === "incomplete" ? { reason: ending } : null,
      instructions,
      model: billed?.model ?? model,
      service_tier: billed?.tier,
      output,
      tools,
      usage,
      novelty: { kept: true },
    };
    const begun = { ...whole, status: "in_progress", incomplete_details: null, output: [], usage: null };
    const eventsOf = (item) => {
      if (before.includes(item)) return [{}, []];
      const [part] = item.content ?? item.summary ?? [];
      const texts = (type, whole, member, at) => [
        ...pieces(whole).map((delta) => ({ type: `response.${type}.delta`, ...at, delta })),
        { type: `response.${type}.done`, ...at, [member]: whole },
      ];
      const inPart = (type, textType, at, field = "text") => [
        { type: `response.${type}.added`, ...at, part: { ...part, [field]: "" } },
        ...texts(textType, part[field], field, at),
        { type: `response.${type}.done`, ...at, part },
      ];
      if (item.type === "reasoning")
        return [{ summary: [] }, inPart("reasoning_summary_part", "reasoning_summary_text", { summary_index: 0 })];
      if (item.type === "message")
        return [
          { status: "in_progress", content: [] },
          inPart("content_part", part.type, { content_index: 0 }, refuses ? "refusal" : "text"),
        ];
      return [{ status: "in_progress", arguments: "" }, texts("function_call_arguments", item.arguments, "arguments")];
    };
    const frames = [
      { type: "response.created", response: begun },
      { type: "response.in_progress", response: begun },
      ...output.flatMap((item, output_index) => {
        const [empty, events] = eventsOf(item);
        return [
          { type: "response.output_item.added", output_index, item: { ...item, ...empty } },
          ...events.map((event) => ({ ...event, item_id: item.id, output_index })),
          { type: "response.output_item.done", output_index, item },
        ];
      }),
      { type: `response.${status}`, response: whole },
    ];
    return { whole, frames: typed(frames.map((frame, sequence_number) => ({ ...frame, sequence_number }))) };
  },
  error: typed([
    {
      type: "response.failed",
      response: {
        id: "resp_0",
        status: "failed",
        output: [],
        error: { code: "server_error", message: "The server had an error" },
      },
    },
  ]),
};

const anthropic = {
  read: ({ system, messages }) => ({
    system: textIn(system),
    items: messages.flatMap(({ role, content }) => {
      const results = [content]
        .flat()
        .filter(({ type }) => type === "tool_result")
        .map((block) => ({ result: textIn(block.content) }));
      return role !== "user" ? [{}] : [...results, ...(textIn(content) ? [{ user: textIn(content) }] : [])];
    }),
  }),
  answer({ before, reasoning, text, calls, ending, cutsCall, billed }, n, { model = "claude" }) {
    const content = [
      ...before,
      ...(reasoning ? [{ type: "thinking", thinking: reasoning, signature: `signed-${n}` }] : []),
      ...(text ? [{ type: "text", text }] : []),
      ...calls.map(({ name, args, id }, i) => ({ type: "tool_use", id: id ?? `toolu_${n}_${i}`, name, input: args })),
    ];
    const end = { stop_reason: ending ?? (calls.length > 0 ? "tool_use" : "end_turn"), stop_sequence: null };
    const usage = billed?.usage ?? {
      input_tokens: 30,
      cache_read_input_tokens: 60,
      cache_creation_input_tokens: 10,
      output_tokens: 20,
    };
    const whole = {
      id: `msg_${n}`,
      type: "message",
      role: "assistant",
      model: billed?.model ?? model,
      content,
      ...end,
      usage,
      novelty: { kept: true },
    };
    const deltas = (type, member, whole) => pieces(whole).map((piece) => ({ type, [member]: piece }));
    const partsOf = (block) =>
      ({
        thinking: () => [
          { thinking: "", signature: "" },
          [
            ...deltas("thinking_delta", "thinking", block.thinking),
            { type: "signature_delta", signature: block.signature },
          ],
        ],
        text: () => [
          { text: "", citations: undefined },
          [
            ...(block.citations ?? []).map((citation) => ({ type: "citations_delta", citation })),
            ...deltas("text_delta", "text", block.text),
          ],
        ],
        compaction: () => [{ content: null }, [{ type: "compaction_delta", content: block.content }]],
        tool_use: () => [{ input: {} }, deltas("input_json_delta", "partial_json", jsonOf(block.input, cutsCall))],
      })[block.type.replace("server_", "")]?.() ?? [{}, []];
    const frames = [
      {
        type: "message_start",
        message: { ...whole, content: [], stop_reason: null, usage: { ...usage, output_tokens: 1 } },
      },
      { type: "ping" },
      ...content.flatMap((block, index) => {
        const [empty, all] = partsOf(block);
        return [
          { type: "content_block_start", index, content_block: { ...block, ...empty } },
          ...all.map((delta) => ({ type: "content_block_delta", index, delta })),
          { type: "content_block_stop", index },
        ];
      }),
      { type: "message_delta", delta: end, usage: billed?.usage ?? { output_tokens: 20 } },
      { type: "message_stop" },
    ];
    return { whole, frames: typed(frames) };
  },
  error: typed([{ type: "error", error: { type: "overloaded_error", message: "Overloaded" } }]),
};

const gemini = {
  read: ({ systemInstruction, contents }) => ({
    system: textIn(systemInstruction?.parts),
    items: contents.flatMap(({ role, parts }) => {
      const results = parts.flatMap(({ functionResponse: call }) =>
        call
          ? {
              result: textIn(
                Object.values(call.response).map((value) =>
                  typeof value === "string" ? value : JSON.stringify(value),
                ),
              ),
            }
          : [],
      );
      return role === "model" ? [{}] : results.length > 0 ? results : [{ user: textIn(parts) }];
    }),
  }),
  answer({ before, reasoning, text, calls, ending = "STOP", billed }, n) {
    const usageMetadata = billed?.usage ?? {
      promptTokenCount: 100,
      cachedContentTokenCount: 60,
      candidatesTokenCount: 15,
      thoughtsTokenCount: 5,
      totalTokenCount: 120,
    };
    const chunk = (parts, finishReason) => ({
      candidates: [{ content: { role: "model", parts }, finishReason, index: 0 }],
      usageMetadata: finishReason ? usageMetadata : { promptTokenCount: 100, totalTokenCount: 100 },
      modelVersion: billed?.model ?? "gemini-mock",
      responseId: `r${n}`,
    });
    const signature = { thoughtSignature: btoa(`signed-${n}`) };
    const last =
      calls.length > 0
        ? calls.map((functionCall, i) => ({ functionCall, ...(i === 0 && signature) }))
        : [{ text: "", ...signature }];
    const partsOf = (split) => [
      ...before,
      ...split(reasoning).map((text) => ({ text, thought: true })),
      ...split(text).map((text) => ({ text })),
    ];
    const chunks = [...partsOf(pieces).map((part) => chunk([part])), chunk(last, ending)];
    return {
      whole: chunk([...partsOf((whole) => (whole ? [whole] : [])), ...last], ending),
      frames: plain(chunks, "\r\n\r\n"),
      chunks,
    };
  },
  // Without `data:`.
  error: [JSON.stringify({ error: { code: 503, message: "The model is overloaded", status: "UNAVAILABLE" } }, null, 2)],
};

const formats = [
  [/\/chat\/completions$/, chat],
  [/\/responses$/, responses],
  [/(\/messages|\/invoke|:(streamR|r)awPredict)$/, anthropic],
  [/:(streamG|g)enerateContent$/, gemini],
];

/** Returns the turn of the script that replies to a conversation. */
function turnOf(turns, { system, items }, n) {
  const asked = items.findLastIndex(({ user }) => user !== undefined);
  const after = items.slice(asked + 1);
  const rounds = after.filter(({ result }, i) => result !== undefined && after[i - 1]?.result === undefined).length;
  const values = {
    n,
    system,
    question: items[asked]?.user,
    results: after.flatMap(({ result }) => result ?? []).join(", "),
  };
  const fill = (_, value) =>
    typeof value === "string" ? value.replace(/\{(n|system|question|results)\}/g, (_, name) => values[name]) : value;
  return { before: [], calls: [], ...JSON.parse(JSON.stringify(turns[Math.min(rounds, turns.length - 1)]), fill) };
}

const forms = {
  gzip: gzipSync,
  crlf: (text) => text.replace(/\r?\n/g, "\r\n"),
  comments: (text) => text.replace(/^data: /gm, ": PROCESSING\ndata:"),
  // Of two fields with one name, the later one counts.
  nulls: (text) =>
    text.replaceAll(
      '{"',
      `{${["usage", "error", "tool_calls", "content", "refusal", "functionCall", "text", "thought", "finishReason", "citations"].map((name) => `"${name}":null,`).join("")}"`,
    ),
};

async function answer(script, request, body, response) {
  const { pathname, searchParams } = new URL(request.url, "http://mock");
  const n = script.requests.push({ path: request.url, headers: request.headers, body });
  const [, format] = formats.find(([path]) => path.test(pathname)) ?? [];
  const fault = script.faults.shift() ?? {};
  const send = (status, value, headers) =>
    response
      .writeHead(status, { "content-type": "application/json", ...headers })
      .end(typeof value === "string" ? value : JSON.stringify(value));
  if (fault.status)
    return send(
      fault.status,
      fault.body ?? { error: { type: "api_error", code: fault.status, message: `fault ${fault.status}` } },
      fault.headers,
    );
  if (!format) return send(200, { object: "list", data: [], n });

  const conversation = format.read(body);
  const turns = typeof script.turns === "function" ? script.turns(conversation) : script.turns;
  const { whole, frames, chunks } = format.answer(turnOf(turns, conversation, n), n, body);
  const isGeminiStream = pathname.endsWith(":streamGenerateContent");
  const isStream = body.stream === true || (isGeminiStream && searchParams.get("alt") === "sse");
  const parts = isStream ? frames : pieces(JSON.stringify(isGeminiStream ? chunks : whole));
  if (fault.form === "gzip") response.setHeader("content-encoding", "gzip");
  response.writeHead(200, {
    "content-type": isStream ? "text/event-stream; charset=utf-8" : "application/json",
    "x-request-id": `req_${n}`,
    "request-id": `req_${n}`,
    "set-cookie": "secret=1",
  });
  if (fault.form) return response.end(forms[fault.form](parts.join("")));
  await new Promise((done) =>
    response.write(parts.slice(0, fault.cut ?? fault.reset ?? fault.hang ?? fault.error).join(""), done),
  );
  if ("reset" in fault)
    response.socket?.end(); // in the middle of the body
  else if (!("hang" in fault)) response.end("error" in fault ? format.error.join("") : "");
}

/** Listens on a free port of loopback. */
export async function startMock() {
  const scripts = new Map();
  const server = createServer(async (request, response) => {
    try {
      const [, first, name] = request.url.split(/[/?]/);
      const text = await readText(request);
      const body = text ? JSON.parse(text) : undefined;
      if (first !== "scripts") return await answer(scripts.get(first), request, body, response);
      if (request.method === "PUT")
        scripts.set(name, { turns: [{ text: "Answer {n}" }], faults: [], ...body, requests: [] });
      response
        .writeHead(200, { "content-type": "application/json" })
        .end(JSON.stringify({ requests: scripts.get(name).requests }));
    } catch (error) {
      response
        .writeHead(400, { "content-type": "application/json" })
        .end(JSON.stringify({ error: { message: `the mock cannot answer: ${error.stack}` } }));
    }
  });
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  const url = `http://127.0.0.1:${server.address().port}`;
  return {
    url,
    /** Returns the base URL of a new model, and the list that gets its requests. */
    script({ turns = [{ text: "Answer {n}" }], faults = [] } = {}) {
      const name = `s${scripts.size}`;
      const requests = [];
      scripts.set(name, { turns, faults: [...faults], requests });
      return { url: `${url}/${name}`, requests };
    },
    stop: () => void server.close().closeAllConnections(),
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { url, stop } = await startMock();
  console.log(url);
  process.stdin.on("end", stop).resume();
}
