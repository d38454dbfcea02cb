// Writes the "client" part of the runs in projection/testdata again. This part has the published client's
// content after each event (with unique ids), as one JSON object per line. "=" means no change, and "error"
// means that the client failed. The Go tests compare with it and so need no Node. Recorded runs are not copied
// into the project. For them, and for threads that are made of them, it writes only digests of the client's
// content at the end. It also writes the generated runs of the corpus, and their digests.
import { writeFileSync } from "node:fs";
import { prefixes, whole } from "./client.mjs";
import { digest } from "./digest.mjs";
import { unique } from "./folds.mjs";
import { generateLegal } from "./generate.mjs";
import { habits } from "./habits.mjs";
import {
  corpus,
  corpusDigests,
  digests,
  generatedRuns,
  own,
  readLines,
  recordedRuns,
  threads,
  writeOwn,
} from "./runs.mjs";

const writeLines = (file, lines) => writeFileSync(file, lines.map((line) => JSON.stringify(line) + "\n").join(""));

// writeDigests keeps the old digests of the recorded runs, if these runs are not here.
function writeDigests(file, lines) {
  const isRecorded = (name) => name.includes("/") && !name.startsWith("generated-");
  const kept = recordedRuns.length > 0 ? [] : readLines(file).filter((line) => isRecorded(line.name ?? line.runs[0]));
  writeLines(file, [...lines, ...kept]);
}

// plain makes a random run look like that of a real agent. The parent of a call is an assistant's message, and each
// call gets one result.
function plain(events) {
  const assistants = new Set();
  return events.flatMap((e) => {
    if (e.type === "TEXT_MESSAGE_START" && e.role === "assistant") assistants.add(e.messageId);
    if (e.type === "TOOL_CALL_RESULT") return [];
    if (e.type === "TOOL_CALL_END")
      return [
        e,
        { type: "TOOL_CALL_RESULT", messageId: `result-${e.toolCallId}`, toolCallId: e.toolCallId, content: "r" },
      ];
    return assistants.has(e.parentMessageId) ? [e] : [{ ...e, parentMessageId: undefined }];
  });
}

// Each agent has six runs. The first three agents have no habits.
const generated = [];
const changes = [...Array(18).fill((events) => events), ...Object.values(habits)];
for (const [seed, change] of changes.entries()) {
  const events = change(plain(generateLegal(1000 + seed)));
  const { error } = await whole(events, { verify: true });
  generated.push({ name: `generated-${Math.floor(seed / 6)}/${seed}`, events, verifyError: error });
}
writeLines(generatedRuns, generated);

for (const run of unique(own())) {
  const { rows, error } = await prefixes(run.events);
  const lines = rows.map((row, i) => (row === rows[i - 1] ? "=" : row));
  if (error !== null) lines.push("error");
  writeOwn(run, lines.join("\n") + "\n");
}

// Recorded runs do not have all fields that enforcement requires. The handwritten runs show what enforcement
// removes.
const runs = [];
for (const run of unique(corpus())) {
  // Up to the event at which it fails.
  const { rows } = await prefixes(run.events, { enforce: !run.name.includes("/") });
  runs.push({ name: run.name, end: digest(JSON.parse(rows.at(-1)).messages) });
}
writeDigests(corpusDigests, runs);

const lines = [];
for (const thread of unique(threads().map((t) => ({ ...t, events: t.runs.flat() })))) {
  const ends = [];
  for (let n = 1; n <= thread.runs.length; n++) {
    const { row, error } = await whole(thread.events.slice(0, thread.runs.slice(0, n).flat().length), {
      enforce: false,
    });
    if (error !== null) break;
    ends.push(digest(JSON.parse(row)));
  }
  lines.push({ runs: thread.names, ends });
}
writeDigests(digests, lines);
