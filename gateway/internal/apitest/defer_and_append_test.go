package apitest

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
)

const deferRecords = `[{"type":"RAW","source":"runlog.record","event":{"begin":"clean#1"}},
	{"type":"RAW","source":"runlog.record","event":{"step":"clean#1","value":null}}]`

// deferWith posts calls with deferRecords for the run "a", as the append with this number.
func (h *harness) deferWith(status, seq int, calls string) httpResponse {
	h.t.Helper()
	return h.must(status, "POST", "/v1/runs/a/calls", `{"calls":[`+calls+`],"events":`+deferRecords+`}`,
		"Run-Epoch", "1", "Producer-Id", "host", "Producer-Epoch", "1", "Producer-Seq", strconv.Itoa(seq))
}

// quorumCounter counts the requests of a gateway that need a quorum.
type quorumCounter struct {
	gateway.Log
	rounds *atomic.Int64
}

func (l quorumCounter) Propose(ctx context.Context, cmd command.Command) (command.Result, error) {
	l.rounds.Add(1)
	return l.Log.Propose(ctx, cmd)
}

func (l quorumCounter) ReadIndex(ctx context.Context) error {
	l.rounds.Add(1)
	return l.Log.ReadIndex(ctx)
}

func startWithCaller(t *testing.T) (*harness, *atomic.Int64) {
	rounds := new(atomic.Int64)
	h := start(t, func(cfg *gateway.Config) { cfg.Log = quorumCounter{cfg.Log, rounds} })
	h.enqueue("a", "t", "")
	h.claimOne("")
	rounds.Store(0)
	return h, rounds
}

func TestADeferredChildAndItsRecordsAreOneWrite(t *testing.T) {
	t.Parallel()
	h, rounds := startWithCaller(t)
	const clean = `{"key":"clean","defer":{}}`
	h.has(h.deferWith(200, 0, clean), "tail", "3", "duplicate", "false", "calls.#.error", "[]")
	if n := rounds.Load(); n != 1 {
		t.Errorf("the request took %d rounds with a quorum", n)
	}
	h.has(h.deferWith(200, 0, clean), "tail", "3", "duplicate", "true")
	// A child that exists, as after an earlier host, still gets its records.
	h.has(h.deferWith(200, 1, clean), "tail", "5", "duplicate", "false")
	h.must(202, "POST", "/v1/runs/a/cancel", "")
	h.has(h.deferWith(200, 2, `{"key":"x","defer":{}},{"key":"y","defer":{}}`), "tail", "7", "cancelRequested", "true")
	h.has(h.get("/v1/runs?wait=caller"), "runs.#", "3")
}

func TestNeitherTheChildNorItsRecordsAreWrittenAlone(t *testing.T) {
	t.Parallel()
	h, _ := startWithCaller(t)
	const clean = `{"key":"clean","defer":{}}`
	large := `{"key":"large","input":{"x":"` + strings.Repeat("x", event.MaxDeferredBytes) + `"},"defer":{}}`
	for _, refused := range []string{large, `{"key":"wrong","defer":{"on":[]}}`} {
		if got := string(h.deferWith(200, 0, refused).body); !strings.Contains(got, "the child was not created") || strings.Contains(got, `"tail"`) {
			t.Errorf("the response is %s", got)
		}
	}
	h.deferWith(409, 1, clean) // it skips a number
	h.deferWith(400, 0, `{"key":"call"}`)
	h.host(400, 1, "a/calls", `{"calls":[`+clean+`],"events":`+deferRecords+`}`) // it has no producer
	h.must(400, "POST", "/v1/runs/a/calls", `{"calls":[`+clean+`],"events":[{"type":"RUN_FINISHED"}]}`, "Run-Epoch", "1", "Idempotency-Key", "k")
	h.has(h.get("/v1/runs?callerRunId=a"), "runs", "[]")

	h.has(h.deferWith(200, 0, large+","+clean), "calls.#.ended", "[true,false]")
	h.has(h.get("/v1/runs?callerRunId=a"), "runs.#", "1")
	h.shows("a", "tail", "1")
}
