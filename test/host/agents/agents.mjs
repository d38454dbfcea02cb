// @ts-check
// How each real agent runs against the scripted model, and which tools it has.
import { mkdirSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { dirname, join } from "node:path";

/**
 * @typedef {NonNullable<import("./model.mjs").Answer["tool"]>} Tool
 * @typedef {object} Agent
 * @property {string[]} command
 * @property {(model: string, home: string) => Record<string, string>} env
 * @property {(model: string) => Record<string, string | object>} files its settings, by their path in its home
 * @property {(command: string) => Tool} shell runs a command, after an approval
 * @property {(path: string, text: string) => Tool} write creates a file, after an approval
 */

/** @param {string} path */
const installed = (path) => join(import.meta.dirname, "node_modules", path);

/** @type {Record<string, Agent>} */
export const agents = {
  claude: {
    command: [process.execPath, installed(".bin/claude-agent-acp")],
    env: (model) => ({
      ANTHROPIC_BASE_URL: model,
      ANTHROPIC_API_KEY: "made-up",
      CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC: "1",
      CLAUDE_CODE_DISABLE_OFFICIAL_MARKETPLACE_AUTOINSTALL: "1",
      DISABLE_TELEMETRY: "1",
      DISABLE_ERROR_REPORTING: "1",
      DISABLE_AUTOUPDATER: "1",
    }),
    files: () => ({ ".claude/settings.json": { permissions: { defaultMode: "default" } } }),
    shell: (command) => ({ name: "Bash", input: { command, description: "Runs a script" } }),
    write: (path, text) => ({ name: "Write", input: { file_path: path, content: text + "\n" } }),
  },
  codex: {
    command: [process.execPath, installed(".bin/codex-acp")],
    env: () => ({ SCRIPTED_KEY: "made-up", INITIAL_AGENT_MODE: "read-only" }),
    files: (model) => ({
      ".codex/config.toml": `model = "gpt-5.5"
model_provider = "scripted"
check_for_update_on_startup = false
web_search = "disabled"
[model_providers.scripted]
name = "Scripted"
base_url = "${model}/v1"
env_key = "SCRIPTED_KEY"
wire_api = "responses"
[analytics]
enabled = false
[feedback]
enabled = false
[otel]
metrics_exporter = "none"
[features]
plugins = false
remote_plugin = false
apps = false
`,
    }),
    shell: (cmd) => ({
      name: "exec_command",
      input: { cmd, sandbox_permissions: "require_escalated", justification: "Runs a script", yield_time_ms: 30_000 },
    }),
    write: (path, text) => ({
      name: "apply_patch",
      input: `*** Begin Patch\n*** Add File: ${path}\n+${text}\n*** End Patch\n`,
    }),
  },
  gemini: {
    command: [process.execPath, installed(".bin/gemini"), "--acp"],
    // Without a key, Gemini CLI asks the cloud's metadata address for credentials.
    env: (model) => ({ GEMINI_API_KEY: "made-up", GOOGLE_GEMINI_BASE_URL: model }),
    files: () => ({
      ".gemini/settings.json": {
        security: { auth: { selectedType: "gemini-api-key" }, folderTrust: { enabled: false } },
        privacy: { usageStatisticsEnabled: false },
        telemetry: { enabled: false },
        general: { enableAutoUpdate: false, enableAutoUpdateNotification: false },
        tools: { useRipgrep: false },
        model: { name: "gemini-2.5-pro" },
      },
    }),
    shell: (command) => ({ name: "run_shell_command", input: { command, description: "Runs a script" } }),
    write: (path, text) => ({ name: "write_file", input: { file_path: path, content: text + "\n" } }),
  },
  opencode: {
    command: [installed("opencode-linux-x64/bin/opencode"), "acp"],
    env: (_, home) => ({
      OPENCODE_MODELS_PATH: join(home, "models.json"),
      OPENCODE_DISABLE_MODELS_FETCH: "1",
      OPENCODE_DISABLE_AUTOUPDATE: "1",
      OPENCODE_DISABLE_LSP_DOWNLOAD: "1",
      OPENCODE_DISABLE_DEFAULT_PLUGINS: "1",
    }),
    files: (model) => ({
      "models.json": {},
      ".config/opencode/opencode.json": {
        model: "scripted/scripted",
        small_model: "scripted/scripted",
        share: "disabled",
        autoupdate: false,
        permission: { bash: "ask", edit: "ask" },
        provider: {
          scripted: {
            npm: "@ai-sdk/openai-compatible",
            name: "Scripted",
            options: { baseURL: model + "/v1", apiKey: "made-up" },
            models: { scripted: { name: "Scripted", tool_call: true, limit: { context: 100_000, output: 10_000 } } },
          },
        },
      },
    }),
    shell: (command) => ({ name: "bash", input: { command, description: "Runs a script" } }),
    write: (path, text) => ({ name: "write", input: { filePath: path, content: text + "\n" } }),
  },
  qwen: {
    command: [process.execPath, installed("@qwen-code/qwen-code/cli.js"), "--acp"],
    env: (model) => ({ OPENAI_API_KEY: "made-up", OPENAI_BASE_URL: model + "/v1", OPENAI_MODEL: "scripted" }),
    files: () => ({
      ".qwen/settings.json": {
        security: { auth: { selectedType: "openai" } },
        privacy: { usageStatisticsEnabled: false },
        telemetry: { enabled: false },
        general: { disableAutoUpdate: true, disableUpdateNag: true },
        memory: { enableManagedAutoMemory: false },
        tools: { approvalMode: "default" }, // without this setting, it does not ask before an edit
      },
    }),
    shell: (command) => ({
      name: "run_shell_command",
      input: { command, description: "Runs a script", is_background: false },
    }),
    write: (path, text) => ({ name: "write_file", input: { file_path: path, content: text + "\n" } }),
  },
};

/**
 * Writes an agent's settings into an empty home, and returns its whole environment.
 * @param {Agent} agent
 * @param {string} home
 * @param {string} model the model's URL
 * @returns {Record<string, string>}
 */
export function settle(agent, home, model) {
  if (Object.keys(networkInterfaces()).some((name) => name !== "lo")) {
    throw new Error(
      "these agents try to reach the network: start them with test/host/agents/run, which leaves them only loopback",
    );
  }
  for (const [path, content] of Object.entries(agent.files(model))) {
    mkdirSync(dirname(join(home, path)), { recursive: true });
    writeFileSync(join(home, path), typeof content === "string" ? content : JSON.stringify(content));
  }
  return {
    HOME: home,
    PATH: `${dirname(process.execPath)}:/usr/bin:/bin`,
    SHELL: "/bin/bash",
    HTTPS_PROXY: model,
    NO_PROXY: "127.0.0.1",
    ...agent.env(model, home),
  };
}
