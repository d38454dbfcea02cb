package export

import (
	"encoding/json"
	"testing"
)

func TestSignedThinkingInTranscripts(t *testing.T) {
	t.Parallel()
	sdk := func(fields string) string { return `"metadata":{"ai-sdk":{"providerMetadata":{` + fields + `}}}` }
	for _, c := range []struct {
		fields string
		signed bool
	}{
		{`"content":"signature"`, false},
		{`"encryptedValue":"EqQB"`, true},
		{`"encryptedValue":"gAAAAAB"`, false},
		{`"encryptedValue":"{\"id\":\"rs_1\"}"`, false},
		{`"encryptedValue":"x","metadata":{"openai-agents":{"id":"rs_1"}}`, false},
		{`"encryptedValue":"x","metadata":{"openai-agents":{"id":"__fake_id__"}}`, true},
		{sdk(`"openai":{"itemId":"rs_1","reasoningEncryptedContent":null}`), false},
		{sdk(`"google":{"thoughtSignature":"x"}`), false},
		{sdk(`"anthropic":{"redactedData":"x"}`), true},
		{sdk(`"bedrock":{"signature":"x"}`), true},
		{sdk(`"openrouter":{"reasoning_details":[{"format":"anthropic-claude-v1"}]}`), true},
	} {
		if IsSignedThinking([]byte("{"+c.fields+"}")) != c.signed {
			t.Errorf("%s: want %t", c.fields, c.signed)
		}
	}
}

func TestSignedThinkingInReplies(t *testing.T) {
	t.Parallel()
	for piece, signed := range map[string]bool{
		`{"type":"thinking","signature":"x"}`:                                   true,
		`{"type":"thinking","signature":""}`:                                    false,
		`{"type":"tool_use","input":{"signature":"Ana"}}`:                       false,
		`{"type":"reasoning","encrypted_content":"x"}`:                          false,
		`{"reasoning_content":"x"}`:                                             false,
		`{"thinking_blocks":[{"type":"redacted_thinking"}]}`:                    true,
		`{"reasoning_details":[{"type":"reasoning.encrypted"}]}`:                true,
		`{"reasoning_details":[{"signature":"x","format":"google-gemini-v1"}]}`: false,
	} {
		if (Reply{pieces: []json.RawMessage{[]byte(piece)}}).HasSignedThinking() != signed {
			t.Errorf("%s: want %t", piece, signed)
		}
	}
}
