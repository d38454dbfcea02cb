package main

import (
	"cmp"
	"context"
	"encoding/json"
	"io"

	"github.com/openai/openai-go/v3"
	"github.com/openai/openai-go/v3/packages/param"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
)

// gpt is a model behind OpenAI's Chat Completions.
type gpt struct {
	api  openai.Client
	name string
}

func newOpenAI(name string) model { return &gpt{openai.NewClient(), name} }

func (*gpt) format() string { return "openai" }

func (m *gpt) ask(ctx context.Context, s *steps.Step, p client.Prompt) (a answer, err error) {
	stream := m.api.Chat.Completions.NewStreaming(ctx, m.request(p))
	defer stream.Close()
	var whole openai.ChatCompletionAccumulator
	for stream.Next() {
		whole.AddChunk(stream.Current())
		for _, choice := range stream.Current().Choices {
			s.Text(choice.Delta.Content + choice.Delta.Refusal)
		}
	}
	if stream.Err() != nil || len(whole.Choices) == 0 || whole.Choices[0].FinishReason == "" {
		return a, cmp.Or(stream.Err(), io.ErrUnexpectedEOF)
	}
	message := whole.Choices[0].Message
	for _, c := range message.ToolCalls {
		s.ToolCall(c.ID, c.Function.Name, c.Function.Arguments)
		a.Calls = append(a.Calls, call{c.ID, c.Function.Name, c.Function.Arguments})
	}
	a.Message, err = json.Marshal(message.ToParam())
	return a, err
}

func (m *gpt) request(p client.Prompt) openai.ChatCompletionNewParams {
	r := openai.ChatCompletionNewParams{Model: m.name}
	r.Messages = append(r.Messages, openai.SystemMessage(instructions))
	for _, message := range p.Messages {
		r.Messages = append(r.Messages, param.Override[openai.ChatCompletionMessageParamUnion](message))
	}
	for _, t := range tools {
		r.Tools = append(r.Tools, openai.ChatCompletionFunctionTool(openai.FunctionDefinitionParam{
			Name: t.name, Description: openai.String(t.description),
			Parameters: openai.FunctionParameters{"type": "object", "properties": properties},
		}))
	}
	return r
}

func (*gpt) report(c call, r result) (json.RawMessage, error) {
	return json.Marshal(openai.ToolMessage(r.text, c.ID))
}
