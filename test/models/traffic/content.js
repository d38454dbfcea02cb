// Reads what a body says, without knowing any format.

/** Returns the JSON of a body, or that of its events. */
export const framesIn = (body) =>
  /^\s*[[{]/.test(body)
    ? [JSON.parse(body)].flat()
    : body
        .split(/\r?\n/)
        .filter((line) => /^data: ?\{/.test(line))
        .map((line) => JSON.parse(line.slice("data:".length)));

/** What a stream need not repeat: padding, counters, and what Responses echoes of its request. */
const bookkeeping =
  /^[^/]*(\/response)?\/(obfuscation|p|created|createTime|sequence_number|instructions|tools|tool_choice|text|input|prompt|metadata)(\/|$)/;

/** The lists that the next delta continues. Their items keep their order, but not their indexes. */
const continued = /\/(parts|logprobs(\/content)?)$/;

/** Returns all values of a body by their paths, in their order. */
function valuesIn(body) {
  const places = new Map();
  const visit = (value, path) => {
    if (Array.isArray(value))
      value.forEach((item, at) => visit(item, `${path}/${item?.index ?? (continued.test(path) ? 0 : at)}`));
    else if (value && typeof value === "object") for (const name in value) visit(value[name], `${path}/${name}`);
    else if (!bookkeeping.test(path)) (places.get(path) ?? places.set(path, []).get(path)).push(value);
  };
  for (const frame of framesIn(body)) if (frame.type !== "ping") visit(frame, frame.type ?? "");
  return places;
}

const withoutRepeats = (values) => JSON.stringify(values.filter((value, at) => value !== values[at - 1]));
const typesIn = (body) =>
  withoutRepeats(
    framesIn(body)
      .map(({ type }) => type)
      .filter((type) => type !== "ping"),
  );

/** Returns the paths at which two bodies differ by more than the size of their deltas. */
export function differences(sent, got) {
  const before = valuesIn(sent);
  const after = valuesIn(got);
  const places = [...new Set([...before.keys(), ...after.keys()])].filter((path) => {
    const [a = [], b = []] = [before.get(path), after.get(path)];
    if (/^\/usage/.test(path)) return a.at(-1) !== b.at(-1);
    const isText = /\/(delta|text|content|arguments|partial_json|thinking|reasoning(_content)?)$/.test(path);
    return a.join("") !== b.join("") && (isText || withoutRepeats(a) !== withoutRepeats(b));
  });
  return typesIn(sent) === typesIn(got) ? places : [...places, "the order of the events"];
}
