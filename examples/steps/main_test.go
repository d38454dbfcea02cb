//go:build e2e

package main

import (
	"context"
	"testing"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/client/steps/stepstest"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

func TestAgentSurvivesEachCrash(t *testing.T) {
	t.Cleanup(localnode.Discard)
	t.Setenv("RUNLOG_BINARY", localnode.Binary(t))
	points := stepstest.CrashTest(t, func(effect stepstest.Effect) steps.Agent {
		scripted := shop{pick: func(n int) int { return n / 2 }, charge: func(_ int, key string) { effect("charge", key) }}
		return func(ctx context.Context, _ event.Run) error { return scripted.agent(ctx) }
	}, stepstest.Options{Status: event.StatusCompleted, Timeout: await.Limit})
	if points != 12 {
		t.Errorf("%d points, want three for each step, one for each text, and the end", points)
	}
}
