package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

type message struct {
	Role    string `json:"role"`
	Content any    `json:"content"`
}

type reply struct{ Text, CallID, Tool string }

func callModel(ctx context.Context, s *steps.Step, messages []message) (r reply, err error) {
	body, err := post(ctx, "/v1/chat/completions", map[string]any{"messages": messages})
	if err != nil {
		return r, err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		delta := gjson.Get(strings.TrimPrefix(lines.Text(), "data: "), "choices.0.delta")
		if text := delta.Get("content"); text.Exists() {
			r.Text = text.Str
			s.Text(r.Text)
		}
		if call := delta.Get("tool_calls.0"); call.Exists() {
			r.CallID, r.Tool = call.Get("id").Str, call.Get("function.name").Str
			s.ToolCall(r.CallID, r.Tool, struct{}{})
		}
	}
	return r, lines.Err()
}

// tool returns the function of a step that calls a tool.
func tool(name string, thread event.ThreadID, input ...any) func(context.Context, *steps.Step) (string, error) {
	return func(ctx context.Context, s *steps.Step) (string, error) {
		body, err := post(ctx, "/tools", map[string]any{"name": name, "thread": thread, "key": s.Key, "input": input})
		if err != nil {
			return "", err
		}
		defer body.Close()
		result, err := io.ReadAll(body)
		return string(result), err
	}
}

func post(ctx context.Context, path string, value any) (io.ReadCloser, error) {
	body, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, os.Args[2]+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, errors.Join(errors.New(response.Status), response.Body.Close())
	}
	return response.Body, nil
}
