package main

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"strings"

	"github.com/anthropics/anthropic-sdk-go"
	"github.com/anthropics/anthropic-sdk-go/packages/param"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
)

// claude is a model behind Anthropic's Messages API, with thinking.
type claude struct {
	api  anthropic.Client
	name string
}

func newAnthropic(name string) model { return &claude{anthropic.NewClient(), name} }

func (*claude) format() string { return "anthropic" }

func (m *claude) ask(ctx context.Context, s *steps.Step, p client.Prompt) (a answer, err error) {
	stream := m.api.Messages.NewStreaming(ctx, m.request(p))
	defer stream.Close()
	var whole anthropic.Message
	for stream.Next() {
		e := stream.Current()
		if err := whole.Accumulate(e); err != nil {
			return a, err
		}
		s.Reasoning(e.Delta.Thinking)
		s.Text(e.Delta.Text)
		if e.Type != "content_block_stop" {
			continue
		}
		switch block := whole.Content[e.Index]; block.Type {
		case "thinking":
			s.SignReasoning(block.Signature)
		case "redacted_thinking":
			s.RedactedReasoning(block.Data)
		case "tool_use":
			s.ToolCall(block.ID, block.Name, block.Input)
			a.Calls = append(a.Calls, call{block.ID, block.Name, string(block.Input)})
		}
	}
	if stream.Err() != nil || whole.StopReason == "" {
		return a, cmp.Or(stream.Err(), io.ErrUnexpectedEOF)
	}
	a.Message, err = json.Marshal(whole.ToParam())
	return a, err
}

func (m *claude) request(p client.Prompt) anthropic.MessageNewParams {
	r := anthropic.MessageNewParams{
		Model: anthropic.Model(m.name), MaxTokens: 8000,
		Thinking: anthropic.ThinkingConfigParamUnion{OfAdaptive: &anthropic.ThinkingConfigAdaptiveParam{}},
		System:   []anthropic.TextBlockParam{{Text: strings.TrimSpace(instructions + "\n\n" + p.System)}},
	}
	for _, message := range p.Messages {
		r.Messages = append(r.Messages, param.Override[anthropic.MessageParam](message))
	}
	for _, t := range tools {
		r.Tools = append(r.Tools, anthropic.ToolUnionParam{OfTool: &anthropic.ToolParam{
			Name: t.name, Description: anthropic.String(t.description), InputSchema: anthropic.ToolInputSchemaParam{Properties: properties},
		}})
	}
	return r
}

// report makes one message for each result. The API joins messages with the same role.
func (*claude) report(c call, r result) (json.RawMessage, error) {
	return json.Marshal(anthropic.NewUserMessage(anthropic.NewToolResultBlock(c.ID, r.text, r.failed)))
}
