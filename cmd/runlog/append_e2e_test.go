//go:build e2e

package main

import (
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
)

// TestManyAppendCalls: more calls than a run has producers succeed, also at the same time and with the same bytes. Each
// event is stored once, and a host still gets a producer afterwards.
func TestManyAppendCalls(t *testing.T) {
	url, cl := startNode(t)
	_, err := cl.CreateRun(t.Context(), client.NewRun{RunID: "r"})
	check(t, err)
	const writers, calls = 8, stored.MaxProducers/8 + 1
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for range calls {
				// To parse a command line takes much longer than the call itself.
				call := appendCmd{RunID: "r", File: "-", Server: []string{url}, Batch: 1}
				if err := call.Run(t.Context(), &cli.Terminal{In: strings.NewReader(customEvent + customEvent)}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	done, err := cl.Append(t.Context(), event.Batch{Run: "r", Producer: &event.Producer{ID: "host"}, Events: []event.Event{{Raw: []byte(customEvent)}}})
	if want := event.Offset(1 + 2*writers*calls); err != nil || done.FirstOffset != want {
		t.Errorf("the host wrote at %d, want %d: %v", done.FirstOffset, want, err)
	}
}
