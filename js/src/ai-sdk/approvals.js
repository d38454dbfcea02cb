/**
 * checkApprovals throws if the installed AI SDK would run a tool although the options ask for an approval. Old versions ignore
 * options that they do not know. The argument of `prepareStep` tells the version, before the first call of the model.
 * @param {any} options of `streamText`
 * @param {object} step the argument of `prepareStep`
 */
export function checkApprovals({ toolApproval, tools = {} }, step) {
  if ("toolsContext" in step) return;
  const advice = "Install version 7, which needs Node.js 22. With Node.js 20, `npm install ai` installs version 6";
  if (toolApproval) throw new TypeError(`invoke: this version of the package ai ignores toolApproval, so tools would run without an approval. ${advice}`);
  const name = Object.keys(tools).find((name) => tools[name]?.needsApproval);
  if (name !== undefined && !("experimental_context" in step)) {
    throw new TypeError(`invoke: this version of the package ai ignores needsApproval, so ${name} would run without an approval. ${advice}`);
  }
}
