// Plays recorded traffic of real providers in both languages. RUNLOG_CORPUS names a folder with
// providers/recordings.ndjson.gz. Each line there is {file, exchanges: [{format, path, request, status, contentType,
// body}]}.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import process from "node:process";
import { it } from "node:test";
import { gunzipSync } from "node:zlib";
import { differences, framesIn } from "./traffic/content.js";
import { play, startPlayers } from "./traffic/players.js";

const corpus = `${process.env.RUNLOG_CORPUS}/providers/recordings.ndjson.gz`;
const players = startPlayers();

/** What a body shows by a word, and the line that the transcript then needs. */
const signs = [
  [
    /"(server_tool_use(?!":)|mcp_tool_use|(web_search|file_search|code_interpreter|shell|mcp)_call|executableCode|executed_tools)"/,
    /"built-in call: /,
  ],
  [
    /"(url_citation|file_citation|web_search_result_location|page_location|groundingChunks)"/,
    /"source-(url|document)"/,
  ],
  [/"(inlineData|image_generation_call)"/, /"url":"data:/],
];

/** Returns the tokens of a reply, if the provider has added them up. */
const totalIn = (frames) =>
  frames
    .map(
      (frame) =>
        (frame.response ?? frame.x_groq)?.usage?.total_tokens ??
        frame.usage?.total_tokens ??
        frame.usageMetadata?.totalTokenCount,
    )
    .findLast(Boolean);

/** Returns the usual locations of a reply's text. */
const textIn = (frames) =>
  frames
    .flatMap(({ choices, candidates, content, delta, output, type }) => {
      const choice = choices?.find(({ index }) => !index);
      const parts =
        candidates?.[0]?.content?.parts ??
        output?.filter((item) => item.type === "message").flatMap((item) => item.content);
      return (
        (choice?.delta ?? choice?.message)?.content ??
        parts ??
        content ??
        (type === "response.output_text.delta" ? delta : delta?.text) ??
        []
      );
    })
    .map((part) => (typeof part === "string" ? part : (!part.thought && part.text) || ""))
    .join("");

async function check(exchange, player) {
  const { status, body, format, request, path } = exchange;
  const { first, second, usage, lines, history } = await play([exchange], player);
  const [reply] = first.replies;
  assert.deepEqual(second, { requests: [], replies: [reply] }, "a second host differs");
  const frames = status === 200 ? framesIn(body) : [];
  if (status !== 200) assert.deepEqual(reply, { status, body });
  else if (
    /^error:/m.test(body) ||
    frames.some((frame) => frame.error ?? frame.response?.error ?? frame.type === "error")
  )
    assert.match(reply.body, /"error"/);
  else {
    assert.deepEqual([first.requests.length, differences(body, reply.body)], [1, []]);
    if (totalIn(frames))
      assert.equal(
        usage.reduce((sum, one) => sum + one.totalTokens, 0),
        totalIn(frames),
      );
    for (const [sign, line] of signs) if (sign.test(body)) assert.match(JSON.stringify(lines), line);
    const said = lines.flatMap((line) => line.match?.(/^assistant: (.*)/s)?.[1] ?? []).join("");
    assert.ok(said.includes(textIn(frames)), "the transcript lacks text");
  }
  const next = await history(
    format === "chat" ? "openai" : format,
    request.model ?? /models?\/([^/:]+)/.exec(decodeURIComponent(path))?.[1],
  );
  return {
    lines,
    usage: usage.filter(({ totalTokens }) => totalTokens),
    requests: first.requests,
    next: comparable(next),
  };
}

/** Each run makes its own ids. Google's two SDKs name the field for a result differently. */
const comparable = (history) =>
  JSON.parse(
    JSON.stringify(history)
      .replace(/call_[0-9a-f]{16}\w+/g, "ID")
      .replaceAll('"response":{"result"', '"response":{"output"'),
  );

it("plays the corpus", { skip: !existsSync(corpus) && "RUNLOG_CORPUS has no recordings" }, async (t) => {
  const recordings = gunzipSync(readFileSync(corpus))
    .toString()
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line))
    .filter(({ file }) => file.match(process.env.ONLY));
  const all = recordings.flatMap(({ file, exchanges }) =>
    exchanges.map((exchange, at) => ({ name: `${file}#${at}`, exchange })),
  );
  const rest = all.values();
  const wrong = [];
  await Promise.all(
    Array.from({ length: 6 }, async () => {
      for (const { name, exchange } of rest) {
        await Promise.all(Object.values(players).map((player) => check(exchange, player)))
          .then(([js, python]) => assert.deepEqual(python, js))
          .catch(({ message }) => wrong.push(`${name}: ${message.replace(/^ {2}.*\n/gm, "").slice(0, 400)}`));
      }
    }),
  );
  t.diagnostic(`${all.length - wrong.length} of ${all.length} exchanges are right`);
  assert.ok(all.length > 0 && wrong.length === 0, wrong.join("\n"));
});
