package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
)

// fleet is a server that grants and renews every lease, except for runs that the test has marked as lost.
type fleet struct {
	mu      sync.Mutex
	lost    map[event.RunID]bool
	largest int                 // most runs in one request
	renewed map[event.RunID]int // runs that were renewed in a request with others
}

func newFleet() *fleet {
	return &fleet{lost: map[event.RunID]bool{}, renewed: map[event.RunID]int{}}
}

func (f *fleet) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch kind := r.Method + " " + r.URL.Path; {
	case kind == "POST /v1/runs":
		var n client.NewRun
		json.NewDecoder(r.Body).Decode(&n)
		reply(http.StatusCreated, map[string]any{"runId": n.RunID, "threadId": "t", "epoch": 1,
			"lease": map[string]any{"holder": n.Holder, "leaseMs": n.LeaseMs, "state": "held"}})(w, r)
	case kind == "POST /v1/cancels":
		refuse(http.StatusNotFound, "not_found", nil)(w, r)
	case kind == "PUT /v1/leases":
		f.renewAll(w, r)
	case f.lost[event.RunID(strings.Split(r.URL.Path, "/")[3])]:
		refuse(http.StatusConflict, "fenced", map[string]any{"epoch": 1, "currentEpoch": 7})(w, r)
	default:
		reply(http.StatusOK, map[string]any{"epoch": 1, "expiresInMs": 300})(w, r)
	}
}

func (f *fleet) renewAll(w http.ResponseWriter, r *http.Request) {
	var asked struct{ Runs []client.Held }
	json.NewDecoder(r.Body).Decode(&asked)
	response := []client.Renewed{}
	for _, h := range asked.Runs {
		a := client.Renewed{RunID: h.RunID, OK: !f.lost[h.RunID]}
		if !a.OK {
			a.Code = "fenced"
		}
		response = append(response, a)
		f.renewed[h.RunID]++
	}
	f.largest = max(f.largest, len(asked.Runs))
	reply(http.StatusOK, map[string]any{"runs": response})(w, r)
}

// until waits until the renewals satisfy a condition.
func (f *fleet) until(t *testing.T, is func() bool) {
	t.Helper()
	await.Until(t, "the leases are renewed", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return is()
	})
}

// TestHandlesAreRenewedTogether: the handles of one holder share requests of limited size. A handle that lost
// its run gets the full error, and the others are still renewed. After the last handle no goroutine is left.
func TestHandlesAreRenewedTogether(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		const n = 600
		f := newFleet()
		c := b.client(b.serve(f.ServeHTTP))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		handles := make([]*client.Handle, n)
		for i := range handles {
			of := ctx
			if i < n/2 {
				of = t.Context()
			}
			var err error
			handles[i], err = c.Start(of, client.NewRun{RunID: event.RunID(fmt.Sprintf("r%d", i)), Holder: "h", LeaseMs: 1500})
			if err != nil {
				t.Fatal(err)
			}
		}
		all := func(from, to, times int) func() bool {
			return func() bool {
				for _, h := range handles[from:to] {
					if f.renewed[h.Run().RunID] < times {
						return false
					}
				}
				return true
			}
		}
		f.until(t, all(0, n, 2))
		f.mu.Lock()
		if f.largest <= 1 || f.largest > 500 {
			t.Errorf("%d runs in a request", f.largest)
		}
		f.lost["r7"] = true
		f.mu.Unlock()
		<-handles[7].Context().Done()
		var fenced *event.Fenced
		if why := context.Cause(handles[7].Context()); !errors.As(why, &fenced) || fenced.CurrentEpoch != 7 {
			t.Errorf("the lost one: %v", why)
		}
		cancel() // half of the handles leave because their context ends
		f.mu.Lock()
		clear(f.renewed)
		f.mu.Unlock()
		handles[7].Close() // a handle that has left may still be closed
		f.until(t, func() bool { return all(0, 7, 2)() && all(8, n/2, 2)() })
		for i, h := range handles {
			if i < n/2 && i != 7 && h.Context().Err() != nil {
				t.Fatalf("%s: %v", h.Run().RunID, context.Cause(h.Context()))
			}
			h.Close()
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.renewed["r7"] > 1 || f.renewed[handles[n-1].Run().RunID] > 1 {
			t.Error("handles that have left are renewed")
		}
	})
}

// TestHoldersAreRenewedApart: leases of different holders are renewed in separate requests.
func TestHoldersAreRenewedApart(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFleet()
		holders := map[string][]event.RunID{}
		c := b.client(b.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/leases" {
				var asked struct {
					Holder string
					Runs   []client.Held
				}
				body := http.MaxBytesReader(w, r.Body, 1<<20)
				json.NewDecoder(body).Decode(&asked)
				f.mu.Lock()
				for _, h := range asked.Runs {
					holders[asked.Holder] = append(holders[asked.Holder], h.RunID)
					f.renewed[h.RunID]++
				}
				f.mu.Unlock()
				w.WriteHeader(http.StatusServiceUnavailable) // a failed renewal does not end the handle
				return
			}
			f.ServeHTTP(w, r)
		}))
		for _, id := range []event.RunID{"a1", "a2", "b1", "b2"} {
			h, err := c.Start(t.Context(), client.NewRun{RunID: id, Holder: event.HolderID(id[:1]), LeaseMs: 300})
			if err != nil {
				t.Fatal(err)
			}
			defer h.Close()
		}
		f.until(t, func() bool {
			return f.renewed["a1"] > 2 && f.renewed["a2"] > 2 && f.renewed["b1"] > 2 && f.renewed["b2"] > 2
		})
		f.mu.Lock()
		defer f.mu.Unlock()
		for holder, runs := range holders {
			for _, r := range runs {
				if string(r[:1]) != holder {
					t.Errorf("%s renewed %s", holder, r)
				}
			}
		}
	})
}
