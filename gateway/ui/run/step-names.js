// The names under which the web UI shows steps. A stored name has hashes and ids of calls, so that the next host finds
// the step again. A person sees the tool or the node of the graph instead.
//
// A step has a `label`, such as "inner", and a `name` with its whole path, such as "outer#1/inner#1". "The packages"
// are runlog's libraries for agents, which write both.
import { get, runPath } from "../api/request.js";

/** @import { Message, NamedCall, Step } from "../types.d.ts" */

/**
 * Returns a function that names a step. The packages put the id of a call into a label, and begin their own labels
 * with "%". If c1 is a call of the tool "weather", "tool:c1" becomes "weather", and "result:c1" "result: weather".
 * @param {NamedCall[]} calls
 */
export function stepNamer(calls) {
  const names = new Map(calls.map((c) => [c.toolCallId, c.name]));
  return (/** @type {Step} */ { name, label }) => {
    const node = nodeOf(name);
    if (node) return node;
    const [, kind, id] = label.match(/^(tool|execute|result|repair|denial):(.*)$/s) ?? [];
    const tool = names.get(id);
    if (!tool) return withoutHashes(label).replace(/^%(graph:)?/, "");
    return kind === "tool" ? tool : `${kind}: ${tool}`;
  };
}

/** What the packages add to the name of a step, so that the next host finds it again. */
const hashes = [
  /(?<=(^|\/)model)(:[0-9a-f]{8}){3,4}(?=#|$)/g, // model:HASH:HASH:HASH:HASH, of a request to a model
  /(?<=(^|\/)call:[^#]+):[0-9a-f]{8}(?=#|$)/g, // call:TOOL:HASH, of the arguments of a tool
  /(?<=%agent:[^#]+):[0-9a-f]{12}(?=:\d+:)/g, // %agent:NAME:HASH:2:, of the input of an inner agent
  /(?<=%steer):[0-9a-f-]{36}(?=#|$)/g, // %steer:UUID, the id of a graph's checkpoint
];

/** @param {string} name of a step, or its label */
export const withoutHashes = (name) => hashes.reduce((rest, hash) => rest.replace(hash, ""), name);

/**
 * Returns the node of LangGraph that has made a model call, behind the nodes of its outer graphs, or "" for any other
 * step. "%graph:models#1/team|writer#1/model#2" gives "team › writer". In the name, "%", "/" and "#" of a node are
 * escaped as in a URL.
 * @param {string} name of the call's step
 */
function nodeOf(name) {
  const escaped = name.match(/^%graph:models#1\/([^/]*)#1\/model#/)?.[1] ?? "";
  return escaped.replace(/%(25|2F|23)/g, decodeURIComponent).replaceAll("|", " › ");
}

/**
 * Reads the newest tool calls of the runs before this one. After an approval or a retry, a tool runs in this run, but
 * the model has called it in an earlier one. With `at=1`, the transcript ends after the first event of this run.
 * @param {string} runId
 * @returns {Promise<NamedCall[]>}
 */
export async function earlierCalls(runId) {
  /** @type {{messages: Message[]}} */
  const { messages } = await get(`${runPath(runId)}/transcript?at=1&scope=branch&messages=100`);
  return messages.flatMap((m) => m.toolCalls ?? []).map((c) => ({ toolCallId: c.id, ...c.function }));
}
