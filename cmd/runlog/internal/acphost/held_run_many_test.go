package acphost_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/jsonrpc"
	"github.com/runlog/runlog/internal/test/tier"
)

// traffic is what the host has sent to the cluster.
type traffic struct {
	mu       sync.Mutex
	requests map[string]int // by method and path, without ids
	streamed int            // appends in POST /v1/append
	renewed  int            // leases in PUT /v1/leases
}

var pathID = regexp.MustCompile(`(runs|threads)/[^/]+`)

// count adds a request.
func (tr *traffic) count(r *http.Request) {
	var body []byte
	if r.URL.Path == "/v1/leases" {
		body, _ = io.ReadAll(r.Body) // the node rejects a part of a body
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.requests[r.Method+" "+pathID.ReplaceAllString(r.URL.Path, "$1/*")]++
	tr.renewed += bytes.Count(body, []byte(`"runId"`))
	if r.URL.Path == "/v1/append" {
		r.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(r.Body, tr), r.Body}
	}
}

// Write counts the appends in a part of a stream.
func (tr *traffic) Write(part []byte) (int, error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.streamed += bytes.Count(part, []byte("}\n"))
	return len(part), nil
}

// The appends of all runs of a host share a request, and so do the renewals of their leases.
func TestManyRunsShareRequests(t *testing.T) {
	tier.Long(t)
	onStage(t, manyRunsShareRequests)
}

func manyRunsShareRequests(t *testing.T, s *stage) {
	const words = 20
	runs := tier.Pick(100, 400)
	seen := &traffic{requests: map[string]int{}}
	s.observe = seen.count
	h := s.host(func(c *setup) { c.LeaseMs = 6000 })
	var sessions []event.ThreadID
	a := s.visitor("c", h)
	a.stopped() // nobody reads, so all traffic is that of the runs
	for range runs {
		var made struct{ SessionID event.ThreadID }
		if err := json.Unmarshal(a.call("session/new", `{"cwd":"/tmp","mcpServers":[]}`).Result, &made); err != nil {
			t.Fatal(err)
		}
		sessions = append(sessions, made.SessionID)
	}
	seen.mu.Lock()
	clear(seen.requests)
	seen.mu.Unlock()

	var prompting sync.WaitGroup
	for _, session := range sessions {
		b := &actor{stage: s, id: "c", url: h.url, session: session, responses: map[string]jsonrpc.Message{}}
		prompting.Go(func() { b.promptAs(`"p"`, strings.Repeat("say x; sleep 150; ", words)+"say x") })
	}
	prompting.Wait()
	for _, session := range sessions {
		texts := 0
		for record, err := range s.Tail(s.ctx, event.RunID(fmt.Sprintf("%s.c.p", session)), 0) {
			if err != nil {
				t.Fatal(err)
			}
			texts += bytes.Count(record.Raw, []byte(`"delta":"x"`))
		}
		if texts != words+1 {
			t.Fatalf("session %s has %d texts, want %d", session, texts, words+1)
		}
	}

	seen.mu.Lock()
	defer seen.mu.Unlock()
	t.Logf("%d appends in streams, %d renewals in shared requests; requests: %v", seen.streamed, seen.renewed, seen.requests)
	if single := seen.requests["POST /v1/runs/*/events"]; single > seen.streamed/4 || seen.requests["POST /v1/append"] > 5 {
		t.Error("the appends need too many requests")
	}
	// A slow machine needs more renewals, so the limit grows with their number.
	if n := seen.requests["PUT /v1/leases"] + seen.requests["PUT /v1/runs/*/lease"]; n > (runs+seen.renewed)/4 {
		t.Errorf("the renewals need %d requests", n)
	}
}
