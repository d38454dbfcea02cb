package prices

import (
	"fmt"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/modelcall"
)

func TestFind(t *testing.T) {
	t.Parallel()
	entries := []string{`"latest": {"alias_of": "newest"}, "newest": {"alias_of": "gpt"}, "dangling": {"alias_of": "removed"}`}
	for key, vendor := range map[string]string{
		"gpt": "openai", "gpt-mini": "openai", "azure/gpt-mini": "azure", "claude": "anthropic", "mine": "", "deepseek-chat": "deepseek",
		"us.anthropic.claude-v1:0": "bedrock_converse", "bedrock/other": "bedrock", "openai/image": "openai",
		"flash": "vertex_ai-language-models", "gemini/flash": "gemini", "pro": "vertex_ai-language-models", "vertex_ai/claude": "vertex_ai",
	} {
		entries = append(entries, fmt.Sprintf(`%q: {"litellm_provider": %q, "input_cost_per_token": 1}`, key, vendor))
	}
	table := parsed(t, "{"+strings.Join(entries, ",")+"}")
	for _, c := range []struct {
		provider, model, requested, key string
		isFound                         bool
	}{
		{"openai.responses", "gpt", "", "gpt", true},
		{"azure.chat", "gpt-mini", "", "azure/gpt-mini", true},
		{"", "azure/gpt-mini", "", "azure/gpt-mini", true},
		{"azure.chat", "gpt", "", "azure/gpt", false},
		{"azure.chat", "mine", "", "mine", true},
		{"openai.chat", "deepseek-chat", "", "deepseek-chat", true},
		{"my-gateway", "gpt", "", "gpt", true},
		{"google.generative-ai", "flash", "", "gemini/flash", true},
		{"google_genai", "models/flash", "", "gemini/flash", true},
		{"google", "pro", "", "pro", true},
		{"gemini", "pro", "", "gemini/pro", false},
		{"google.vertex.chat", "flash", "", "flash", true},
		{"vertex.anthropic.messages", "claude", "", "vertex_ai/claude", true},
		{"amazon-bedrock", "claude", "", "amazon-bedrock/claude", false},
		{"amazon-bedrock", "us.anthropic.claude-v1:0", "", "us.anthropic.claude-v1:0", true},
		{"anthropic", "claude", "us.anthropic.claude-v1:0", "us.anthropic.claude-v1:0", true},
		{"openai", "latest", "", "latest", true},
		{"openai", "dangling", "", "openai/dangling", false},
		{"openai", "gpt-2026-08-06", "gpt", "gpt", true},
		{"openai", "gpt", "gpt-mini", "gpt", true},
		{"openai", "gpt-large", "gpt", "openai/gpt-large", false},
		{"openai", "gpt-5", "gpt", "openai/gpt-5", false},
		{"", "", "", "", false},
	} {
		key, model := table.Find(&modelcall.Names{Provider: c.provider, Model: c.model, Requested: c.requested})
		if key != c.key || (model != nil) != c.isFound {
			t.Errorf("%+v: the key %q, found: %v", c, key, model != nil)
		}
	}
}
