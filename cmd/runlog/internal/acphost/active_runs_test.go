package acphost

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// A run that is released ends its claim twice: with the release, and with the end of its turn.
func TestSecondRemoveKeepsANewEntry(t *testing.T) {
	var c activeRuns
	old, _ := c.reserve("r")
	c.setAcquired(old, &heldRun{})
	c.remove(old, nil)
	next, _ := c.reserve("r")
	c.remove(old, nil)
	c.setAcquired(next, &heldRun{})
	if len(c.held()) != 1 {
		t.Error("the new claim is lost")
	}
}

// The host has no client, so it cannot create the run either.
func TestUnreadableInputLeavesNoEntry(t *testing.T) {
	h := &Host{ctx: t.Context()}
	if _, err := h.start(client.NewRun{RunID: "r", Input: json.RawMessage(`{"messages":1}`)}, task{}); err == nil {
		t.Error("the input is accepted")
	}
	if _, free := h.activeRuns.reserve("r"); !free {
		t.Error("the run is still claimed")
	}
}

// A host that closes does not finish its attempts.
func TestRepeatedRequestEndsWithTheHost(t *testing.T) {
	ctx, end := context.WithCancelCause(t.Context())
	h := &Host{ctx: ctx}
	h.activeRuns.reserve("r")
	end(errStopped)
	if _, err := h.start(client.NewRun{RunID: "r", Input: json.RawMessage(`{}`)}, task{}); !errors.Is(err, errStopped) {
		t.Error(err)
	}
}

func TestClaimInTurn(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(h *Host, first *activeRun)
		claims    bool
	}{
		"the first attempt fails":    {func(h *Host, first *activeRun) { h.activeRuns.remove(first, event.ErrLeaseHeld) }, true},
		"the first attempt succeeds": {func(h *Host, first *activeRun) { h.activeRuns.setAcquired(first, &heldRun{}) }, false},
		"the host begins to drain": {func(h *Host, first *activeRun) {
			h.stopping.Store(true)
			h.activeRuns.remove(first, event.ErrLeaseHeld)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &Host{ctx: t.Context()}
				first, _ := h.activeRuns.reserve("r")
				second := make(chan *activeRun)
				go func() { second <- h.reserveAfterOthers("r") }()
				synctest.Wait()
				c.meanwhile(h, first)
				if got := <-second != nil; got != c.claims {
					t.Errorf("the second attempt claims the run: %t", got)
				}
			})
		})
	}
}
