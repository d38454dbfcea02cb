package acphost_test

import (
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// hang lets the agent begin a turn in which it ignores a stop, and stops it.
func (s *stage) hang(a *actor) {
	s.t.Helper()
	prompts := len(s.journal(s.disk, "prompt"))
	a.prompt("deaf")
	await.Until(s.t, "the agent works", func() bool { return len(s.journal(s.disk, "prompt")) > prompts })
	run := a.thread().ActiveRun.RunID
	a.stop()
	want(s.t, "the stopped run", string(s.ended(run).Status), "cancelled")
}

func TestStuckTurnBesideAnInterrupt(t *testing.T) {
	tier.Large(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		stuck, other := s.actor("c1", h), s.actor("c2", h)
		asked := other.prompt("ask")
		other.awaitInterrupt()
		s.hang(stuck)
		want(t, "the next prompt", stuck.ask("say next"), "agent_unavailable")
		other.decide("yes")
		want(t, "the other prompt", other.response(asked), "end_turn")
		await.Until(t, "the session works again", func() bool { return stuck.ask("say next") == "end_turn" })
	})
}

func TestStuckTurnsDoNotWaitForEachOther(t *testing.T) {
	tier.Large(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a, b := s.actor("c1", h), s.actor("c2", h)
		asked := b.prompt("ask; deaf")
		b.awaitInterrupt()
		s.hang(a)
		b.decide("yes")
		await.Until(t, "the agent has the answer", func() bool { return b.replyTexts() != "" })
		b.stop()
		want(t, "the other prompt", b.response(asked), "cancelled")
		for _, each := range []*actor{a, b} {
			await.Until(t, "the session works again", func() bool { return each.ask("say next") == "end_turn" })
		}
	})
}
