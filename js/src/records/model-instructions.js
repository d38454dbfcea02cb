// With the option `storeInstructions`, a run stores what a model gets beside the conversation: the system prompt, the
// names of the tools, and settings such as the temperature. This file extracts these from a request. Providers and
// frameworks differ mainly in the names of the fields, so it simply tries all known names.

/** @typedef {{ instructions: string, tools: string[], settings: Record<string, unknown> }} Instructions */

/** With these limits, a record fits into one append. */
const instructionChars = 100_000;
const settingChars = 4000;
const maxTools = 500;
const nameChars = 128;

/**
 * The fields of a request that are stored as settings, in lower case and without "_". This is an allowlist, because
 * other fields can have messages, credentials, or ids that change with each call.
 */
const settingNames = new Set(
  `model temperature topp topk seed n stop stopsequences maxtokens maxoutputtokens maxcompletiontokens
  presencepenalty frequencypenalty toolchoice toolconfig paralleltoolcalls responseformat text verbosity outputconfig reasoning
  reasoningeffort thinking servicetier truncation generationconfig safetysettings provideroptions modeloptions`.split(
    /\s+/,
  ),
);

/** The fields inside a setting that can have a credential. */
const secretName = /auth|secret|password|credential|header|cookie|mcp|(?:key|token)$/i;

/**
 * Returns the instructions of a request, the names of its tools, and its settings.
 * @param {Record<string, any>} request
 * @returns {Instructions}
 */
export function instructionsIn(request) {
  const { instructions, system, systemInstruction, systemPrompts, messages, input, prompt, tools, functions } = request;
  const inConversation = [messages, input, prompt]
    .flatMap(listOf)
    .filter((message) => message?.role === "system" || message?.role === "developer");
  const text = textsIn([
    instructions,
    system,
    systemInstruction,
    request.system_instruction,
    systemPrompts,
    inConversation,
  ]).join("\n\n");
  const settings = Object.entries(request).filter(
    ([name, value]) =>
      settingNames.has(name.replaceAll("_", "").toLowerCase()) && value !== undefined && value !== null,
  );
  return {
    instructions: text.length > instructionChars ? `${text.slice(0, instructionChars)}…` : text,
    tools: [tools, functions]
      .flatMap(listOf)
      .flatMap(namesOf)
      .slice(0, maxTools)
      .map((name) => String(name).slice(0, nameChars)),
    settings: Object.fromEntries(settings.map(([name, value]) => [name, storable(value)])),
  };
}

/**
 * @param {unknown} value
 * @returns {any[]}
 */
const listOf = (value) => (Array.isArray(value) ? value : []);

/**
 * Returns all strings in a system prompt, which can be a string, a message, a content part, or a list of these.
 * @param {any} value
 * @returns {string[]}
 */
function textsIn(value) {
  if (!value) return [];
  if (typeof value === "string") return [value];
  return Array.isArray(value) ? value.flatMap(textsIn) : textsIn(value.text ?? value.content ?? value.parts);
}

/**
 * Returns the names in one entry of `tools`. An entry of Gemini declares several functions. A provider's built-in tool
 * has no name, so its `type` or its only field stands for it.
 * @param {any} tool
 * @returns {unknown[]}
 */
function namesOf(tool) {
  const declarations = tool?.functionDeclarations ?? tool?.function_declarations;
  if (declarations) return listOf(declarations).flatMap(namesOf);
  const name = tool?.function?.name ?? tool?.custom?.name ?? tool?.name ?? tool?.type;
  return [name ?? Object.keys(tool ?? {})].flat();
}

/**
 * Returns a copy of a setting without credentials. A large setting becomes a truncated JSON string.
 * @param {unknown} setting
 */
function storable(setting) {
  try {
    const json = JSON.stringify(setting, (name, value) => (secretName.test(name) ? "[redacted]" : value));
    return json.length > settingChars ? `${json.slice(0, settingChars)}…` : JSON.parse(json);
  } catch {
    return "[not JSON]"; // the call must not fail because of its record
  }
}
