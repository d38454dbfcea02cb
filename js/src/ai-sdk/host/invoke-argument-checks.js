// `invoke` cannot make every use of the AI SDK durable. These checks reject the agents and options for which it cannot.

const asyncProtocolKey = Symbol.for("vercel.ai.tool.asyncToolExecution");

/**
 * Throws unless the agent is `streamText` or a ToolLoopAgent of a supported version.
 * @param {any} agent
 */
export function checkAgent(agent) {
  if (typeof agent !== "function") {
    if (!agent?.settings || !agent.stream) throw new TypeError("invoke: give streamText or a ToolLoopAgent");
    if (!agent.version)
      throw new TypeError("invoke: this agent is from an old version of the package ai. Install version 7");
  }
  if (agent.name === "generateText") throw new TypeError("invoke: give streamText instead of generateText");
}

/**
 * Throws for the options of the SDK whose effects the log cannot record.
 * @param {any} options
 */
export function rejectUnrecordedOptions(options) {
  for (const [name, advice] of [
    ["experimental_transform", ""],
    ["experimental_steering", ". Use steer: true"],
  ]) {
    if (options[name])
      throw new TypeError(`invoke: ${name} is not supported, because the log would not show what it does${advice}`);
  }
  // This option lists, for each tool, the tools that may call it. Only a tool that runs at the provider may do that.
  for (const caller of Object.values(options.experimental_toolCallers ?? {}).flat()) {
    const tool = options.tools?.[caller];
    if (tool && tool.type !== "provider")
      throw new TypeError(
        `invoke: the tool ${caller} cannot call other tools, because a new host would repeat these calls`,
      );
  }
}

/**
 * Throws for a tool that would go on during later model calls. The time at which it ends decides which model call gets
 * its result, so a new host would build other prompts.
 * @param {Record<string, any> | undefined} tools
 * @param {string[] | undefined} activeTools the tools that the next model call offers, unless it offers all
 */
export function rejectAsyncTools(tools, activeTools) {
  const offered = Object.entries(tools ?? {}).filter(([name]) => activeTools?.includes(name) ?? true);
  // The provider's tool for waiting tells the SDK which tools are async. Without it, none runs in the background.
  const waitTool = offered.find(([, tool]) => tool?.[asyncProtocolKey])?.[1];
  if (!waitTool) return;
  for (const [toolName, { execute, providerOptions }] of offered) {
    if (execute && waitTool[asyncProtocolKey].getRunningResult({ toolName, toolCallId: "", providerOptions }))
      throw new TypeError(
        `invoke: the async tool ${toolName} is not supported, because a new host could not deliver its result at the same point. Remove its option async`,
      );
  }
}

/**
 * @param {unknown} noRepeat the option of `invoke` with the tools that must not run twice
 * @param {Record<string, unknown> | undefined} tools
 */
export function checkNoRepeat(noRepeat, tools) {
  if (!Array.isArray(noRepeat)) throw new TypeError("invoke: noRepeat must be an array with names of tools");
  for (const name of noRepeat) {
    if (!tools?.[name]) throw new TypeError(`invoke: noRepeat has the name ${name}, but there is no such tool`);
  }
}
