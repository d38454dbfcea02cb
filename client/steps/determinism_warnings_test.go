package steps_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// warningsOf lets one host execute two runs of a thread, and returns its log.
func (s *stage) warningsOf(thread event.ThreadID, agent steps.Agent) string {
	var log bytes.Buffer
	for _, id := range []event.RunID{"-1", "-2"} {
		s.create(event.RunID(thread)+id, client.NewRun{ThreadID: thread, OnBusy: "enqueue"})
	}
	if err := (steps.Host{Idle: 5 * time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}).Serve(s.Context(), s.client, agent); err != nil {
		s.Fatal(err)
	}
	return log.String()
}

func TestAHostWarnsOnceOfAMistake(t *testing.T) {
	tier.Long(t)
	raising := func(about string) steps.Agent {
		return func(ctx context.Context, run event.Run) error {
			if strings.HasSuffix(string(run.RunID), "-1") {
				call(ctx, "made")
			}
			return steps.Interrupt(ctx, steps.Question{ID: "q", ToolCallID: about})
		}
	}
	onStage(t, func(s *stage) {
		for thread, c := range map[event.ThreadID]struct {
			agent steps.Agent
			says  string
		}{
			"unknown": {raising("other"), "toolCallId=other"}, "made": {raising("made"), ""},
		} {
			if log := s.warningsOf(thread, c.agent); strings.Count(log, "\n") != min(len(c.says), 1) || !strings.Contains(log, c.says) {
				s.Errorf("%s: the log is %q", thread, log)
			}
		}
	})
}

func TestAnAgentGetsTheMetadataOfItsRun(t *testing.T) {
	tier.Long(t)
	onStage(t, func(s *stage) {
		host := s.serve(steps.Host{Agent: "a", Result: true}, func(ctx context.Context, run event.Run) error {
			if run.CallerRunID != "" {
				return steps.Return(ctx, []any{run.Agent, run.Metadata})
			}
			if steps.Defer(ctx, "later", steps.Child{Metadata: run.Metadata}) == nil {
				return errors.New("a deferred child has got metadata")
			}
			var all []json.RawMessage
			// The claim has no room for the metadata beside a large input.
			for _, child := range []steps.Child{{}, {Metadata: run.Metadata}, {Metadata: run.Metadata, Input: map[string]string{"text": strings.Repeat("x", 8<<20)}}} {
				child.Agent = run.Agent
				all = append(all, must(steps.Call[json.RawMessage](ctx, "child", child)))
			}
			return steps.Return(ctx, all)
		})
		defer s.close(host)
		s.create("r", client.NewRun{Agent: "a", Metadata: []byte(`{"user":"ana"}`)})
		s.wantLines([]string{string(must(s.client.Result(s.Context(), "r")))}, `[["a",null],["a",{"user":"ana"}],["a",{"user":"ana"}]]`)
	})
}
