// The names under which the web UI shows steps. A stored name has hashes and ids of calls, so that the next host finds
// the step again. A person sees the tool or the node of the graph instead.
import { get, runPath } from "../api/request.js";

/** @import { Message, NamedCall, Step } from "../types.d.ts" */

/**
 * Returns a function that names a step. The packages put the id of a call into a label, as in "tool:c1", and begin
 * their own labels with "%".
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
  /(?<=(^|\/)model)(:[0-9a-f]{8}){3,4}(?=#|$)/g, // of a request of the durable fetch
  /(?<=(^|\/)call:[^#]+):[0-9a-f]{8}(?=#|$)/g, // of the arguments of a tool
  /(?<=%agent:[^#]+):[0-9a-f]{12}(?=:\d+:)/g, // of the input of an inner agent
  /(?<=%steer):[0-9a-f-]{36}(?=#|$)/g, // the id of a graph's checkpoint
];

/** @param {string} name of a step, or its label */
export const withoutHashes = (name) => hashes.reduce((rest, hash) => rest.replace(hash, ""), name);

/**
 * Returns the node of LangGraph that has made a model call, behind the nodes of its outer graphs.
 * @param {string} name of the call's step
 */
function nodeOf(name) {
  const escaped = name.match(/^%graph:models#1\/([^/]*)#1\/model#/)?.[1] ?? "";
  return escaped.replace(/%(25|2F|23)/g, decodeURIComponent).replaceAll("|", " › ");
}

/**
 * Reads the newest calls of the runs before this one. An approved tool and a retried one have their call there.
 * @param {string} runId
 * @returns {Promise<NamedCall[]>}
 */
export async function earlierCalls(runId) {
  /** @type {{messages: Message[]}} */
  const { messages } = await get(`${runPath(runId)}/transcript?at=1&scope=branch&messages=100`);
  return messages.flatMap((m) => m.toolCalls ?? []).map((c) => ({ toolCallId: c.id, ...c.function }));
}
