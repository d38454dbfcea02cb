// Package api uses the node in RUNLOG_SERVER through the client that oapi-codegen has generated: see ../clients.test.js.
package api

import (
	"os"
	"reflect"
	"testing"
	"time"

	_ "github.com/oapi-codegen/runtime" // keeps it in go.mod while the generated file is absent
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestClient(t *testing.T) {
	equal := func(got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %#v, want %#v", got, want)
		}
	}
	ctx, client := t.Context(), must(NewClientWithResponses(os.Getenv("RUNLOG_SERVER")))
	var question Content
	equal(question.FromText("Hi"), nil)
	input := map[string]any{"messages": []Message{{Id: "u", Role: "user", Content: &question}}}
	run := must(client.CreateRunWithResponse(ctx, nil, NewRun{Input: &input, Metadata: &map[string]any{"user": "ana"}})).JSON201
	equal((*run.Metadata)["user"], "ana")
	must(client.CreateRunWithResponse(ctx, nil, NewRun{Metadata: &map[string]any{"user": "bob"}}))
	found := must(client.ListRunsWithResponse(ctx, &ListRunsParams{Metadata: &Labels{"user=ana"}})).JSON200.Runs
	equal(len(found), 1)
	equal(found[0].RunId, run.RunId)

	events := Events{
		{Type: "TEXT_MESSAGE_CHUNK", AdditionalProperties: map[string]any{"messageId": "m", "delta": "Hello"}},
		{Type: "TOOL_CALL_CHUNK", AdditionalProperties: map[string]any{"toolCallId": "c", "toolCallName": "pay", "parentMessageId": "m"}},
		{Type: "CUSTOM", AdditionalProperties: map[string]any{"name": "n", "value": nil}},
		{Type: "UNKNOWN", AdditionalProperties: map[string]any{"messageId": []any{true}}},
	}
	var batch Batch
	equal(batch.FromEvents(events), nil)
	equal(must(client.AppendEventsWithResponse(ctx, run.RunId, nil, batch)).JSON200.Tail, int64(5))
	conflict := must(client.AppendEventsWithResponse(ctx, run.RunId, &AppendEventsParams{ExpectedOffset: &run.Tail}, batch))
	equal(conflict.ApplicationproblemJSONDefault.AdditionalProperties["tail"], 5.0)

	page := must(client.GetEventsWithResponse(ctx, run.RunId, nil)).JSON200
	equal(time.UnixMilli(page.Events[0].Time), time.UnixMilli(run.StartedAt))
	for i, sent := range events {
		equal(page.Events[i+1].Event, sent)
	}

	messages := must(client.GetTranscriptWithResponse(ctx, run.RunId, nil)).JSON200.Messages
	equal(must(messages[0].Content.AsText()), "Hi")
	equal(must(messages[1].Content.AsText()), "Hello")
	equal((*messages[1].ToolCalls)[0].Function.Name, "pay")
}
