package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestListings: for every filter, the pages contain the same runs as a check of all runs.
func TestListings(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m := openCurrent(t)
		defer m.close(t)
		pick := func(from ...string) string { return rapid.SampledFrom(from).Draw(t, "pick") }
		ids := make([]event.RunID, 0, 30)
		for i := range rapid.IntRange(1, 30).Draw(t, "runs") {
			id := event.RunID(fmt.Sprintf("%s-%d", pick("a", "ab", "b"), i))
			ids = append(ids, id)
			m.do(t, command.CreateRun{Run: id, Thread: event.ThreadID(pick("t", "tu", "u", "ab", string(id))), Parent: event.RunID(pick("", "p", "q")),
				Holder: event.HolderID(pick("", "h", "g")), LeaseMs: 1500, Started: new(ev(t, started))})
			switch r, _ := m.Run(ctxOf(t), id); pick("", "end", "fail", "lapse", "release", "flush", "index", "delete") {
			case "end":
				a := batch(t, id, finished)
				a.Epoch = epochOf(&r)
				m.do(t, a)
			case "fail":
				m.do(t, command.CancelRun{Run: id}, command.EnforceCancel{Run: id, Epoch: r.Epoch, Tail: r.Tail, MaxBytes: 1 << 20})
			case "lapse":
				m.do(t, command.ExpireLease{Run: id, Epoch: r.Epoch, Tail: r.Tail})
			case "release":
				m.do(t, command.ReleaseLease{Run: id, Epoch: r.Epoch})
			case "flush":
				m.flushNow(t)
			case "index":
				m.flushNow(t)
				err := m.state.Tasks.Await(ctxOf(t), m.state.Store, func() error {
					defer m.state.RenewView()
					_, err := m.state.Store.IndexThreads(1000)
					return err
				})
				if err != nil {
					t.Fatal(err)
				}
			case "delete":
				m.do(t, command.DeleteRun{Run: rapid.SampledFrom(ids).Draw(t, "doomed")})
			}
		}
		q := event.RunQuery{
			Status: event.Status(pick("", "", "running", "completed", "cancelled")), Lease: event.LeaseState(pick("", "", "held", "lapsed", "released", "none")),
			Holder: event.HolderID(pick("", "", "h")), ThreadID: event.ThreadID(pick("", "", "t")), ParentRunID: event.RunID(pick("", "", "p")),
			ThreadPrefix: pick("", "", "t", "a"), GrantedPrefix: pick("", "", "a", "ab", "t"),
			Prefix: pick("", "", "a", "ab"), Ascending: rapid.Bool().Draw(t, "ascending"), Limit: rapid.IntRange(1, 7).Draw(t, "limit"),
		}
		var want, got []event.RunID
		for _, id := range ids {
			if r, err := m.Run(ctxOf(t), id); err == nil && listed(&r, &q) {
				want = append(want, id)
			}
		}
		if !q.Ascending {
			slices.Reverse(want)
		}
		for {
			runs, next, err := m.Runs(ctxOf(t), q)
			if err != nil || len(runs) > q.Limit {
				t.Fatal(len(runs), err)
			}
			for _, r := range runs {
				got = append(got, r.RunID)
			}
			if q.Cursor = next; next == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%+v: got %v, want %v", q, got, want)
		}
	})
}

func epochOf(r *event.Run) *event.Epoch {
	if r.Epoch == 0 {
		return nil
	}
	return &r.Epoch
}

// listed reports whether a run matches a filter, according to the documentation.
func listed(r *event.Run, q *event.RunQuery) bool {
	var lease event.LeaseState = event.LeaseStateNone
	var holder event.HolderID
	if r.Lease != nil {
		lease, holder = r.Lease.State, r.Lease.Holder
	}
	if (q.Lease != "" || q.Holder != "") && q.Status == "" && r.Ended {
		return false
	}
	return (q.Status == "" || q.Status == r.Status) && (q.Lease == "" || q.Lease == lease) && (q.Holder == "" || q.Holder == holder) &&
		(q.ThreadID == "" || q.ThreadID == r.ThreadID) && (q.ParentRunID == "" || q.ParentRunID == r.ParentRunID) &&
		strings.HasPrefix(string(r.RunID), q.Prefix) && strings.HasPrefix(string(r.ThreadID), q.ThreadPrefix) &&
		strings.Contains(" "+string(r.RunID)+" "+string(r.ThreadID), " "+q.GrantedPrefix)
}
