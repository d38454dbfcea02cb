import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { it } from "node:test";
import { runlog } from "../../js/index.js";
import { freePorts, kill, startCluster, until } from "../../js/tests/stage.js";
import { tracer } from "./sdk.js";

/** Runs a program until the end of the test, and adds the JSON of its lines to a list. */
function start(t, lines, program, ...args) {
  const child = spawn(program, args, {
    stdio: ["pipe", "pipe", "inherit"],
    env: { ...process.env, PYTHONPATH: "../../python/src" },
  });
  createInterface(child.stdout).on("line", (line) => lines.push(JSON.parse(line)));
  t.after(() => kill(child));
  return child;
}

const valueOf = (span, key) => Object.values(span.attributes.find((one) => one.key === key)?.value ?? {})[0];

it("a request with a takeover, a sleep and a child in Python is one trace", async (t) => {
  const address = `127.0.0.1:${await freePorts()}`;
  const received = [];
  const own = [];
  start(t, received, process.env.COLLECTOR, address);
  const cluster = await startCluster({ flags: ["--traces", `http://${address}`, "--trace-runs"] });
  t.after(() => cluster.stop());
  const [url] = cluster.urls;
  const log = runlog(url);
  const { runId, request } = await tracer.startActiveSpan("request", async (span) => ({
    ...(await log.ask({ messages: [{ id: "q", role: "user", content: "Tell a secret" }] }, { agent: "planner" })),
    request: span.spanContext(),
  }));

  const first = start(t, own, process.execPath, "planner.js", url);
  await until(
    "the tool in the log",
    async () => own.length > 0 && (await (await fetch(`${url}/v1/runs/${runId}/records`)).text()).includes("tool:c1"),
  );
  await kill(first);
  start(t, own, process.execPath, "planner.js", url);
  start(t, own, process.env.PYTHON, "researcher.py", url);

  const all = () =>
    received
      .flatMap((data) => data.resourceSpans)
      .flatMap((one) => one.scopeSpans)
      .flatMap((one) => one.spans);
  const named = (name) => all().filter((span) => span.name === name);
  await until("the child", () => named("invoke_agent researcher").length > 0);
  await until(
    "the run and its request",
    () => named("invoke_agent planner").length > 0 && named("POST /v1/runs").length > 0,
  );

  const outline = (parent, indent) =>
    all()
      .filter((span) => span.parentSpanId === parent && valueOf(span, "runlog.kind"))
      .flatMap((span) => [indent + span.name, ...outline(span.spanId, `${indent}  `)]);
  assert.deepEqual(outline(request.spanId, ""), [
    "invoke_agent planner",
    "  chat gpt-5",
    "  attempts of execute_tool search",
    "    execute_tool search",
    "    execute_tool search",
    "  nap",
    "  delegate",
    "    invoke_agent researcher",
    "      read",
    "      queue",
    "  queue",
  ]);
  assert.deepEqual(new Set([...all(), ...own].map((span) => span.traceId)), new Set([request.traceId]));
  assert.deepEqual(
    own.map((span) => span.parentSpanId),
    [...named("execute_tool search"), ...named("read")].map((span) => span.spanId),
  );
  const [run] = named("invoke_agent planner");
  assert.deepEqual(
    run.events.map(({ name }) => name).filter((name) => name !== "runlog.resume"),
    ["runlog.takeover"],
  );
  assert.deepEqual(
    [valueOf(run, "runlog.run"), valueOf(named("chat gpt-5")[0], "gen_ai.usage.input_tokens")],
    [runId, "600"],
  );
  assert.equal(valueOf(named("POST /v1/runs")[0], "http.response.status_code"), "201");
  assert.doesNotMatch(JSON.stringify(received), /secret/);
});
