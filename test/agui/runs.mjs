// The runs that both sides process: the corpus (see internal/test/corpus), and the project's own runs in
// projection/testdata. The latter are single runs, and threads with several runs.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const testdata = ["runs", "threads"].map((n) => here(`../../projection/testdata/${n}/`));
export const digests = here("../../projection/testdata/corpus-threads.ndjson");
export const corpusDigests = here("../../projection/testdata/corpus-runs.ndjson");
export const generatedRuns = here("../../internal/test/corpus/generated-runs.ndjson");
export const recordedRuns = process.env.RUNLOG_CORPUS ? [join(process.env.RUNLOG_CORPUS, "real-runs.ndjson")] : [];

export const readLines = (file) =>
  readFileSync(file, "utf8")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));

export function corpus() {
  return [here("../../internal/test/corpus/ag-ui-golden.ndjson"), generatedRuns, ...recordedRuns].flatMap(readLines);
}

// withIds adds the fields that enforcement requires to runs without them. Otherwise the client would fail at
// their first event.
export const withIds = (events) =>
  events.map((e) => {
    if (e.type === "RUN_STARTED" || e.type === "RUN_FINISHED") return { threadId: "t", runId: "r", ...e };
    if (e.type === "RUN_ERROR") return { message: "", ...e };
    return e;
  });

// threads joins runs of the same agent stack to threads of three runs. Each run ends with its first
// terminal event, as in a log. The ids are unchanged: some stacks use the same ids in every run.
export function threads() {
  const recorded = corpus().filter((r) => r.name.includes("/"));
  const stack = (r) => r.name.split("/")[0];
  const ended = (events) => {
    const end = events.findIndex((e) => /^RUN_(FINISHED|ERROR)$/.test(e.type));
    return end < 0 ? events : events.slice(0, end + 1);
  };
  const out = [];
  for (let i = 2; i < recorded.length; i++) {
    const runs = recorded.slice(i - 2, i + 1);
    if (runs.some((r) => stack(r) !== stack(runs[0]))) continue;
    out.push({
      names: runs.map((r) => r.name),
      name: runs.map((r) => r.name).join(" + "),
      runs: runs.map((r) => withIds(ended(r.events))),
    });
  }
  return out;
}

// sections splits a txtar archive (golang.org/x/tools/txtar) into its comment and its named files.
export function sections(text) {
  const parts = text.split(/^-- (.+) --\n/m);
  const files = new Map();
  for (let i = 1; i < parts.length; i += 2) files.set(parts[i], parts[i + 1]);
  return { comment: parts[0], files };
}

export function own() {
  return testdata.flatMap((dir) =>
    readdirSync(dir)
      .filter((n) => n.endsWith(".txtar"))
      .sort()
      .map((name) => {
        const { comment, files } = sections(readFileSync(dir + name, "utf8"));
        const text = files.get("events");
        return {
          name,
          path: dir + name,
          comment,
          files,
          events: text
            .trim()
            .split("\n")
            .map((l) => JSON.parse(l)),
        };
      }),
  );
}

// writeOwn replaces the client's part of a run. The rest of the file stays.
export function writeOwn(run, golden) {
  run.files.set("client", golden);
  writeFileSync(run.path, run.comment + [...run.files].map(([name, text]) => `-- ${name} --\n${text}`).join(""));
}
