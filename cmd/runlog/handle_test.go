package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/supervise"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// TestHandleSurvivesRestarts is the first tier's test with real processes: this test binary is each of three nodes.
// A handle keeps working after a restart of any node or of all
// nodes. Calls during a restart return their result or a named error. All written events can be read on every
// node, once and in order.
func TestHandleSurvivesRestarts(t *testing.T) {
	t.Parallel()
	group, err := supervise.Local{Program: "runlog"}.Start() // TestMain has put it on the PATH
	if err != nil {
		t.Fatal(err)
	}
	defer group.Stop()
	nodes := group.Nodes
	if err := group.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	cl, err := client.New(client.Config{Servers: strings.Split(supervise.URLs(nodes, ","), ","), RetryFor: await.Limit})
	if err != nil {
		t.Fatal(err)
	}
	h, err := cl.Start(t.Context(), client.NewRun{RunID: "r", Holder: "h", LeaseMs: 600_000})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	w := &numbered{t: t, h: h}

	for _, n := range nodes {
		w.write()
		check(t, group.Kill(t.Context(), n.ID))
		w.write()
		check(t, group.Restart(n.ID))
		check(t, group.Ready(t.Context()))
		w.write()
	}
	for _, n := range nodes {
		check(t, group.Kill(t.Context(), n.ID))
	}
	briefly, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	switch err := w.try(briefly); {
	case errors.Is(err, client.ErrOutcomeUnknown):
		w.n++ // the handle writes it before the next event
	case !errors.Is(err, client.ErrUnavailable):
		t.Fatalf("without any node: %v", err)
	}
	for _, n := range nodes {
		check(t, group.Restart(n.ID))
	}
	check(t, group.Ready(t.Context()))
	w.write()
	if _, err := h.Finish(t.Context(), client.Finished{}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		w.readBack(n)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// numbered appends events that contain their number.
type numbered struct {
	t *testing.T
	h *client.Handle
	n int
}

// try appends the next event.
func (w *numbered) try(ctx context.Context) error {
	_, err := w.h.Append(ctx, event.Event{Raw: fmt.Appendf(nil, `{"type":"CUSTOM","name":"n","value":%d}`, w.n)})
	return err
}

// write appends the next event. The append must succeed although one node may fail meanwhile.
func (w *numbered) write() {
	w.t.Helper()
	if err := w.try(w.t.Context()); err != nil {
		w.t.Fatalf("event %d: %v", w.n, err)
	}
	w.n++
}

func (w *numbered) readBack(n supervise.Node) {
	w.t.Helper()
	cl, err := client.New(client.Config{Servers: []string{n.URL()}, RetryFor: await.Limit})
	check(w.t, err)
	page, err := cl.Events(w.t.Context(), "r", client.EventsQuery{Linearizable: true})
	check(w.t, err)
	if len(page.Records) != w.n+2 || !page.Ended { // RUN_STARTED and RUN_FINISHED around them
		w.t.Fatalf("%s has %d events", n.ID, len(page.Records))
	}
	for i, rec := range page.Records[1 : w.n+1] {
		var v struct{ Value int }
		if err := json.Unmarshal(rec.Raw, &v); err != nil || v.Value != i {
			w.t.Errorf("%s: %s where %d should be", n.ID, rec.Raw, i)
		}
	}
}
