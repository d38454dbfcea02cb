// Extracts what a request sends to a model beside the conversation, for the option `storeInstructions`. The providers
// and the frameworks have similar requests, so one reader serves all.

/** @typedef {{ instructions: string, tools: string[], settings: Record<string, unknown> }} Instructions */

/** With these limits, a record fits into one append. */
const instructionChars = 100_000;
const settingChars = 4000;
const maxTools = 500;
const nameChars = 128;

/**
 * The fields of a request that are stored, without case and "_". Others can have messages, credentials, or ids of one
 * call.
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
 * @param {any} value
 * @returns {string[]}
 */
function textsIn(value) {
  if (!value) return [];
  if (typeof value === "string") return [value];
  return Array.isArray(value) ? value.flatMap(textsIn) : textsIn(value.text ?? value.content ?? value.parts);
}

/**
 * A tool of the provider has only a type, or one field.
 * @param {any} tool
 * @returns {unknown[]}
 */
function namesOf(tool) {
  const declared = tool?.functionDeclarations ?? tool?.function_declarations;
  return declared
    ? listOf(declared).flatMap(namesOf)
    : [tool?.function?.name ?? tool?.custom?.name ?? tool?.name ?? tool?.type ?? Object.keys(tool ?? {})].flat();
}

/** @param {unknown} setting */
function storable(setting) {
  try {
    const json = JSON.stringify(setting, (name, value) => (secretName.test(name) ? "[redacted]" : value));
    return json.length > settingChars ? `${json.slice(0, settingChars)}…` : JSON.parse(json);
  } catch {
    return "[not JSON]"; // the call must not fail because of its record
  }
}
