//go:build e2e && soak

package crash

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

var storm = flag.Duration("storm", 5*time.Minute, "for how long TestStorm kills nodes")

// falseAlarm is the log text of a node that took valid data for damaged. This is allowed only after a node was
// killed three times in a row while it was opening its state.
var (
	falseAlarm = regexp.MustCompile(`damage|repairing this node|states differ|panic`)
	suspicion  = "processes died while they opened"
)

// TestStorm kills nodes at any moment, also while they start, restore or compact. Meanwhile runs are created,
// forked, ended, purged and deleted, and all files are read again and again. No event is lost. Since no disk
// fails, no node may report damage.
func TestStorm(t *testing.T) {
	g := prepareGroup(t, t.TempDir(), 3)
	var sups []*Supervised
	for _, n := range g.Nodes {
		sups = append(sups, Supervise(t, n, "--bootstrap", g.Members(), "--scrub-interval", "1s"))
	}
	for _, n := range g.Nodes {
		n.WaitReady()
	}
	g.Connect()
	ctx, stop := context.WithTimeout(t.Context(), *storm)
	defer stop()
	var writing sync.WaitGroup
	var events, forks atomic.Int64
	kept := make([]map[event.RunID]int, 4) // by writer: the number of events of each run that must stay
	for w := range kept {
		kept[w] = map[event.RunID]int{}
		writing.Go(func() {
			for k := 0; ctx.Err() == nil && !t.Failed(); k++ {
				run := event.RunID(fmt.Sprintf("run-%d-%d", w, k))
				n := g.write(run)
				events.Add(int64(n))
				if rand.IntN(4) == 0 && g.fork(run) {
					forks.Add(1)
				}
				if rand.IntN(2) == 0 {
					g.discard(run)
				} else {
					kept[w][run] = n
				}
			}
		})
	}
	kills := 0
	for ctx.Err() == nil {
		time.Sleep(time.Duration(rand.ExpFloat64() * float64(1500*time.Millisecond))) // time between two kills
		victims := sups
		if rand.IntN(8) > 0 {
			victims = sups[rand.IntN(len(sups)):][:1]
		}
		for _, s := range victims {
			s.kill()
			kills++
		}
	}
	writing.Wait()
	for _, n := range g.Nodes {
		n.WaitReady()
		for _, runs := range kept {
			for run, want := range runs {
				g.holds(n, run, want)
			}
		}
		log, err := os.ReadFile(n.LogFile)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(log)) {
			if falseAlarm.MatchString(line) && !strings.Contains(line, suspicion) {
				t.Errorf("%s: %s", n.ID, line)
			}
		}
	}
	t.Logf("%d kills, %d events written, %d forks", kills, events.Load(), forks.Load())
}

// write writes a complete run of some hundred kilobytes and returns the number of its events.
func (g *group) write(run event.RunID) (n int) {
	for last := false; !last; {
		last = rand.IntN(8) == 0
		b := event.Batch{Run: run, Producer: &event.Producer{ID: event.ProducerID(fmt.Sprintf("w%d", n))}}
		if n == 0 {
			b.Events = append(b.Events, event.Event{Raw: []byte(`{"type":"RUN_STARTED"}`)})
		}
		for range 1 + rand.IntN(60) {
			text := make([]byte, 1+rand.IntN(4000))
			for i := range text {
				text[i] = 'a' + byte(rand.IntN(26)) // almost impossible to compress
			}
			b.Events = append(b.Events, event.Event{Raw: fmt.Appendf(nil, `{"type":"CUSTOM","name":"n","value":"%s"}`, text)})
		}
		if last {
			b.Events = append(b.Events, event.Event{Raw: []byte(`{"type":"RUN_FINISHED"}`)})
		}
		if _, err := g.Client.Append(g.t.Context(), b); err != nil {
			g.t.Errorf("%s, append at %d: %v", run, n, err)
			return n
		}
		n += len(b.Events)
	}
	return n
}

// fork creates a stream with the content of the run, if the asked node is running.
func (g *group) fork(run event.RunID) bool {
	req, err := http.NewRequest(http.MethodPut, g.Nodes[0].URL()+"/v1/stream/fork-of-"+string(run), nil)
	if err != nil {
		g.t.Error(err)
		return false
	}
	req.Header.Set("Stream-Forked-From", "/v1/stream/runs/"+string(run))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	resp.Body.Close()
	if resp.StatusCode >= 400 && resp.StatusCode < 500 {
		g.t.Errorf("fork of %s: %s", run, resp.Status)
	}
	return resp.StatusCode < 300
}

// discard deletes an ended run or lets the retention purge it. It ignores errors.
func (g *group) discard(run event.RunID) {
	var err error
	if now := int64(0); rand.IntN(2) == 0 {
		err = g.Client.DeleteRun(g.t.Context(), run)
	} else {
		_, err = g.Client.Retain(g.t.Context(), run, &now)
	}
	if err != nil && !errors.Is(err, event.ErrRunDeleted) && !errors.Is(err, client.ErrOutcomeUnknown) {
		g.t.Errorf("discard %s: %v", run, err)
	}
}
