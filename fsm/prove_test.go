package fsm

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestSoundStateIsProvedBesideEverything checks the state again and again while runs and streams are created, written,
// ended, merged, forked and deleted. A scrub that wrongly reports damage would stop a node.
func TestSoundStateIsProvedBesideEverything(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	m, err := Open(Config{Dir: t.TempDir(), FlushInterval: time.Millisecond, FlushTimeout: await.Limit, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	all := &machine{Machine: m}
	defer all.close(t)
	ctx, stop := context.WithCancel(t.Context())
	var proving sync.WaitGroup
	var proofs atomic.Int64
	proving.Go(func() {
		for ctx.Err() == nil {
			if err := m.Scrub(ctx); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
			proofs.Add(1)
		}
	})
	for i := range 600 {
		run, name := event.RunID(fmt.Sprint("r", i)), event.StreamName(fmt.Sprint("s", i))
		a := batch(t, run, custom(i), `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`)
		a.Producer = &event.Producer{ID: "p"}
		all.do(t, command.CreateRun{Run: run, Thread: event.ThreadID(fmt.Sprint("t", i%7)), Started: new(ev(t, started))}, a,
			&command.CreateStream{Name: name, ContentType: "text/plain", Messages: message("one")})
		all.do(t, batch(t, run, interruptedEnd(fmt.Sprint("i", i))), &command.CreateStream{Name: name + "-fork", Fork: &command.Fork{Source: name}},
			&command.CreateStream{Name: name + "-run", Fork: &command.Fork{Source: event.StreamName(run), OfRun: true}})
		if i == 300 {
			await.Until(t, "a scrub has ended meanwhile", func() bool { return proofs.Load() > 0 || t.Failed() })
		}
		if i%3 > 0 {
			all.do(t, command.DeleteRun{Run: run}, command.DeleteStream{Name: name})
		}
		if i%3 == 1 {
			all.do(t, command.DeleteStream{Name: name + "-fork"}, command.DeleteStream{Name: name + "-run"})
		}
	}
	stop()
	proving.Wait()
	all.flushNow(t)
	if r, err := m.state.Store.Prove(func(int) error { return nil }); err != nil || r.Runs != 200 {
		t.Errorf("at the end: %d runs, %v", r.Runs, err)
	}
}

// TestScrubEndsWithItsState: a restore or a close does not wait until a running scrub has finished.
func TestScrubEndsWithItsState(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	synctest.Test(t, scrubEndsWithItsState) // the scrub is slow only in virtual time, so it cannot finish before the close
}

func scrubEndsWithItsState(t *testing.T) {
	m := open(t, t.TempDir())
	for i := range 40 {
		m.do(t, batch(t, event.RunID(fmt.Sprint("r", i)), started, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":"%01000000d"}`, i)))
	}
	m.flushNow(t)
	ended := make(chan error)
	go func() { ended <- m.Scrub(t.Context()) }()
	await.Until(t, "the scrub has begun", func() bool { return m.metrics.readSoFar(t) > 0 })
	m.close(t)
	if err := <-ended; !errors.Is(err, errReplaced) {
		t.Fatalf("the scrub ended with %v", err)
	}
}

// readSoFar returns how many bytes scrubs have read.
func (m *metrics) readSoFar(t *testing.T) float64 {
	t.Helper()
	var now dto.Metric
	if err := m.scrubbed.Write(&now); err != nil {
		t.Fatal(err)
	}
	return now.GetCounter().GetValue()
}
