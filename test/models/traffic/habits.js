// Small responses with the habits of real providers. Each has the `lines` of its transcript. `tokens` has the input,
// the output and the total of each model, and `next` has texts that the next prompt must have. `frames` is the number
// of events that the library gets.

const messages = [{ role: "user", content: "Go on." }];
const requests = {
  openai: ["/chat/completions", { model: "m", messages }],
  responses: ["/responses", { model: "m", input: messages }],
  anthropic: ["/messages", { model: "m", messages }],
  gemini: ["/models/m:generateContent", { contents: [{ role: "user", parts: [{ text: "Go on." }] }] }],
};

const whole = (api, body, more) => ({
  api,
  path: requests[api][0],
  request: { ...requests[api][1], ...more },
  status: 200,
  contentType: "application/json",
  body: JSON.stringify(body),
});

export const streamed = (api, frames, more) => ({
  ...whole(api, {}, { stream: true, ...more }),
  path: requests[api][0].replace(/:g.*/, ":streamGenerateContent?alt=sse"),
  contentType: "text/event-stream",
  body:
    frames.map((frame) => `${frame.type ? `event: ${frame.type}\n` : ""}data: ${JSON.stringify(frame)}\n\n`).join("") +
    (api === "openai" ? "data: [DONE]\n\n" : ""),
});

export const chunk = (delta, more) => ({ id: "c", model: "m", choices: [{ index: 0, delta, ...more }] });
const stop = chunk({}, { finish_reason: "stop" });
const completion = (message, more) =>
  whole("openai", { choices: [{ message: { role: "assistant", ...message }, finish_reason: "stop" }], ...more });
const response = (output, more) => ({ id: "resp_1", status: "completed", output, ...more });
const text = (words, annotations = []) => ({
  type: "message",
  id: "msg_1",
  role: "assistant",
  content: [{ type: "output_text", text: words, annotations }],
});
const retrieved = (body) => ({ ...whole("responses", body), path: "/responses/resp_1", request: undefined });
const candidate = (parts, more) => ({ candidates: [{ content: { role: "model", parts }, ...more }] });
const end = { finishReason: "STOP" };
const blocks = (...all) =>
  streamed("anthropic", [
    { type: "message_start", message: { role: "assistant", content: [] } },
    ...all.flatMap(([content_block, ...deltas], index) => [
      { type: "content_block_start", index, content_block },
      ...deltas.map((delta) => ({ type: "content_block_delta", index, delta })),
      { type: "content_block_stop", index },
    ]),
    { type: "message_stop" },
  ]);

const url = "https://example.com/tides";
const title = "Tides";
const source = { type: "source-url", sourceId: url, url, title };
const picture = (data) => ({ type: "file", mediaType: "image/png", url: `data:image/png;base64,${data}` });
const large = ["b3ds", "ZWxr"].map((data) => data.repeat(300_000));
const search = { type: "web_search_call", id: "ws_1", status: "completed", action: { query: "tide" } };
const searched = ['built-in call: web_search {"action":{"query":"tide"}}', 'built-in tool: {"status":"completed"}'];
const thought = { type: "reasoning", id: "rs_1", summary: [], content: [{ type: "reasoning_text", text: "Moon." }] };
const shell = { type: "shell_call", id: "sh_1", call_id: "c1", action: { commands: ["ls"] } };
const listed = {
  type: "shell_call_output",
  call_id: "c1",
  output: [{ stdout: "map.txt", stderr: "", outcome: { type: "exit", exit_code: 0 } }],
};
const use = { type: "server_tool_use", id: "srv_1", name: "web_search", input: {} };
const found = { type: "web_search_tool_result", tool_use_id: "srv_1", content: [{ url, encrypted_content: "sealed" }] };
const foundLine = `built-in tool: [{"url":"${url}"}]`;
const report = response([text("A report.")], { usage: { input_tokens: 3, output_tokens: 4, total_tokens: 7 } });
const queued = whole("responses", response([], { status: "queued" }), { background: true });

export const habits = {
  "thinking as lists, and then strings": {
    exchanges: [
      streamed(
        "openai",
        [..."ab"]
          .map((one) => chunk({ content: [{ type: "thinking", thinking: [{ type: "text", text: one }] }] }))
          .concat(chunk({ content: "c" }), chunk({ content: "d" }), stop),
      ),
    ],
    lines: ["reasoning: ab", "assistant: cd"],
    frames: 3,
  },
  "no finish_reason": {
    exchanges: [
      streamed(
        "openai",
        [chunk({ content: "Ebb." }), { choices: [], usage: { prompt_tokens: 1, completion_tokens: 2 } }],
        { stream_options: { include_usage: true } },
      ),
    ],
    lines: ["assistant: Ebb."],
    tokens: { m: [1, 2, 3] },
  },
  "unknown members of deltas": {
    exchanges: [
      streamed("openai", [
        chunk({ content: "a", hum: "la" }),
        chunk({ content: "b", hum: "la" }),
        { ...chunk({ content: "c" }), score: 1 },
        { ...chunk({ content: "d" }), score: 2 },
        stop,
      ]),
    ],
    lines: ["assistant: abcd"],
    frames: 5,
  },
  "reasoning only in its details, and only in the total": {
    exchanges: [
      completion(
        { content: "Ebb.", reasoning_details: [{ type: "reasoning.summary", summary: "Moon." }] },
        { usage: { prompt_tokens: 5, completion_tokens: 1, total_tokens: 50 } },
      ),
    ],
    lines: ["reasoning: Moon.", "assistant: Ebb."],
    tokens: { m: [5, 45, 50] },
  },
  "audio only in the total": {
    exchanges: [
      completion(
        { content: "Ebb." },
        { usage: { prompt_audio_seconds: 2, prompt_tokens: 5, completion_tokens: 1, total_tokens: 50 } },
      ),
    ],
    lines: ["assistant: Ebb."],
    tokens: { m: [49, 1, 50] },
  },
  "a tool, a picture and a source in Chat Completions": {
    exchanges: [
      streamed("openai", [
        ...[{}, { output: "At six." }].map((more) =>
          chunk({ executed_tools: [{ index: 0, type: "search", arguments: "{}", ...more }] }),
        ),
        chunk({
          content: "Six.",
          images: [{ type: "image_url", image_url: { url: picture("b3ds").url } }],
          annotations: [{ type: "url_citation", url_citation: { url, title } }],
        }),
        { ...stop, citations: [url] },
      ]),
    ],
    lines: ["built-in call: search {}", "built-in tool: At six.", "assistant: Six.", picture("b3ds"), source],
    next: ["At six.", "b3ds"],
  },
  "a search with events of progress": {
    exchanges: [
      streamed("responses", [
        { type: "response.output_item.added", output_index: 0, item: search },
        { type: "response.web_search_call.searching", output_index: 0 },
        ...[..."Six"].map((delta, at) => ({
          type: "response.output_text.delta",
          output_index: 1,
          delta,
          sequence_number: at,
        })),
        ...["YQ==", "Yg=="].map((delta) => ({ type: "response.audio.delta", delta })),
        {
          type: "response.completed",
          response: response([search, text("Six", [{ type: "url_citation", url, title }]), { type: "novelty" }]),
        },
      ]),
    ],
    lines: [...searched, "assistant: Six", source, { type: "custom", kind: "openai.novelty" }],
    frames: 6,
    next: ["tide"],
  },
  "events without indexes": {
    exchanges: [
      streamed("responses", [
        { type: "response.reasoning_text.delta", item_id: "rs_1", delta: "Moon." },
        { type: "response.output_text.delta", item_id: "msg_1", delta: "Six" },
        ...[thought, text("Six")].map((item) => ({ type: "response.output_item.done", item })),
        { type: "response.completed", response: response([thought, text("Six")]) },
      ]),
    ],
    lines: ["reasoning: Moon.", "assistant: Six"],
  },
  "more searches than an append has events": {
    exchanges: [
      whole(
        "responses",
        response([...Array.from({ length: 260 }, (_, at) => ({ ...search, id: `ws_${at}` })), text("Six")]),
      ),
    ],
    lines: [...searched.flatMap((line) => Array(260).fill(line)), "assistant: Six"],
  },
  "a shell that the program runs": {
    exchanges: [
      { ...whole("responses", response([shell])), inStep: true },
      whole("responses", response([text("One file.")]), { input: [listed], previous_response_id: "resp_1" }),
    ],
    lines: [
      'built-in call: shell {"action":{"commands":["ls"]}}',
      `built-in tool: ${JSON.stringify(listed)}`,
      "assistant: One file.",
    ],
    next: ["commands", "map.txt"],
    crashes: true,
  },
  "the free text of a custom tool": {
    exchanges: [
      whole("responses", response([{ type: "custom_tool_call", call_id: "c1", name: "sql", input: "SELECT 1" }])),
    ],
    lines: ['call: sql "SELECT 1"'],
    next: ["SELECT 1"],
  },
  "an answer from the background": {
    exchanges: [
      { ...queued, inStep: true },
      retrieved(response([text("A rep")], { status: "in_progress" })),
      retrieved(report),
      retrieved(report),
    ],
    lines: ["assistant: A report."],
    tokens: { m: [3, 4, 7] },
    next: ["A report."],
    crashes: true,
  },
  "a failure in the background": {
    exchanges: [queued, retrieved(response([], { status: "failed", error: { code: "server_error" } }))],
    lines: [],
  },
  "a search between two texts": {
    exchanges: [
      blocks(
        [{ type: "text", text: "I look." }],
        [use, { type: "input_json_delta", partial_json: '{"q":1}' }],
        [found],
        [
          { type: "text", text: "" },
          { type: "citations_delta", citation: { url, title } },
          { type: "text_delta", text: "Six." },
        ],
      ),
    ],
    lines: ["assistant: I look.", 'built-in call: web_search {"q":1}', foundLine, "assistant: Six.", source],
    next: [url],
    crashes: true,
  },
  "a result in the next answer, and one without a call": {
    exchanges: [blocks([use]), blocks([found], [{ ...found, tool_use_id: "srv_0" }], [{ type: "text", text: "Six." }])],
    lines: ["built-in call: web_search {}", foundLine, "assistant: Six.", foundLine],
    next: [url],
  },
  "a tool of the provider that fails": {
    exchanges: [whole("anthropic", { content: [use, { ...found, content: { error_code: "unavailable" } }] })],
    lines: ["built-in call: web_search {}", 'built-in failed tool: {"error_code":"unavailable"}'],
  },
  "compaction and an advisor": {
    exchanges: [
      whole("anthropic", {
        content: [{ type: "compaction", content: "So far." }],
        usage: {
          input_tokens: 1,
          output_tokens: 2,
          iterations: [
            { input_tokens: 900, output_tokens: 30 },
            { model: "wise", input_tokens: 7, output_tokens: 8 },
            { input_tokens: 1, output_tokens: 2 },
          ],
        },
      }),
    ],
    lines: [{ type: "custom", kind: "anthropic.compaction" }],
    tokens: { m: [901, 32, 933], wise: [7, 8, 15] },
  },
  "two large pictures without a word": {
    exchanges: [
      streamed("gemini", [
        ...large.map((data) => candidate([{ inlineData: { mimeType: "image/png", data } }])),
        candidate([], end),
      ]),
    ],
    lines: large.map(picture),
    next: large,
    crashes: true,
  },
  "code, and sources in an early chunk": {
    exchanges: [
      streamed("gemini", [
        candidate(
          [{ executableCode: { code: "2*3" } }, { codeExecutionResult: { outcome: "OUTCOME_OK", output: "6" } }],
          { groundingMetadata: { groundingChunks: [{ web: { uri: url, title } }] } },
        ),
        candidate([{ text: "Six." }], { ...end, groundingMetadata: {} }),
      ]),
    ],
    lines: [
      'built-in call: code_execution {"code":"2*3"}',
      'built-in tool: {"outcome":"OUTCOME_OK","output":"6"}',
      "assistant: Six.",
      source,
    ],
    next: ["2*3", "OUTCOME_OK"],
  },
  "arguments as paths": {
    exchanges: [
      streamed("gemini", [
        ...[
          { name: "sail", willContinue: true },
          ...["Ki", "el"].map((stringValue) => ({ partialArgs: [{ jsonPath: "$.to[0].__proto__", stringValue }] })),
        ].map((functionCall) => candidate([{ functionCall }])),
        candidate([{ functionCall: {} }], end),
      ]),
    ],
    lines: ['call: sail {"to":[{"__proto__":"Kiel"}]}'],
    next: ["Kiel"],
  },
  "arguments that look like a reference": {
    exchanges: [
      streamed("gemini", [
        candidate([{ functionCall: { name: "f", args: { "runlog.same": [0] } } }]),
        candidate([], end),
      ]),
    ],
    lines: ['call: f {"runlog.same":[0]}'],
  },
};
