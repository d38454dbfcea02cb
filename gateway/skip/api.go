package skip

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
)

// Node is the only node of a cluster. raftlog.Skipper and fsm.Machine together implement it. All methods can be called from any
// goroutine.
type Node interface {
	// Skip moves the log's time forward, and returns when the state has the new time.
	Skip(ctx context.Context, ms int64) error
	// SkippedMs returns the sum of the skips up to a time of the log.
	SkippedMs(at event.Time) int64
	// Clock returns the log's clock.
	Clock() command.Clock
	// Leases returns the open runs that have a lease or can get one, and the locks.
	Leases() (views []command.LeaseView, unreadable []error)
	// HasOverdueTimeout reports whether the time of a run, a call or a child's interrupt is over.
	HasOverdueTimeout() bool
	// DueSchedules returns the commands for the schedules whose time has come.
	DueSchedules(limit int) (due []command.Command, unusable []error)
}

// API serves the test clock, with which a test moves the time of a temporary node forward, so that it need not wait for a long
// sleep. A skip is one jump of that clock.
type API struct {
	node   Node
	live   *flow.Live
	rounds *rounds
	turn   chan struct{} // holds a value during a skip
}

// New returns the API of a node.
func New(node Node, live *flow.Live) *API {
	return &API{node: node, live: live, rounds: newRounds(), turn: make(chan struct{}, 1)}
}

// Routes registers the handlers of this package.
func (api *API) Routes(route request.Router) {
	route(http.MethodPost, "/v1/test/skip", access.Whole(event.MayWrite), api.skip)
	route(http.MethodPost, "/v1/test/clock", access.Some(event.MayWrite), api.clock)
}

// skip is POST /v1/test/skip. It waits until no agent works any more, and then moves the time. If agents still work after
// maxIdleWait, it moves the time anyway, and the response has a warning.
func (api *API) skip(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	ms := o.Number("ms", 0, event.MaxStartMs)
	if ms == nil {
		o.Fail("ms", "is missing")
	}
	if o.Err != nil {
		return o.Err
	}
	// The request can take long. So it counts as a waiting reader, and the server's time limits do not apply to it.
	end, err := api.live.Admit(c)
	if err != nil {
		return err
	}
	defer end()
	ctx, stop := api.live.Drain.Context(c.Request.Context())
	defer stop()
	// Only one skip runs at a time.
	select {
	case api.turn <- struct{}{}:
		defer func() { <-api.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	working, err := api.awaitIdle(ctx)
	if err != nil {
		return err
	}
	if err := api.jump(ctx, *ms); err != nil {
		return err
	}
	now := api.node.Clock().Now
	return response.Value(c, http.StatusOK, struct {
		Now       event.Time `json:"now"`
		SkippedMs int64      `json:"skippedMs"`
		Warning   string     `json:"warning,omitempty"`
	}{now, api.node.SkippedMs(now), warningOf(working)})
}

// warningOf returns what the test kits print if runs have worked during a jump.
func warningOf(working []event.RunID) string {
	if len(working) == 0 {
		return ""
	}
	which := "run " + string(working[0])
	if len(working) > 1 {
		which += fmt.Sprintf(" and %d more", len(working)-1)
	}
	return fmt.Sprintf("skip has moved the time while a host still works on %s. It waits at most %.0f s for running steps. "+
		"A sleep that begins later needs another skip.", which, maxIdleWait.Seconds())
}

// clock is POST /v1/test/clock, a long poll of hosts. A host reports which of its runs only wait, and learns how much time was
// skipped.
//
// Before a jump, the node needs fresh reports. So it begins a new numbered round, which ends all these polls. Each host then
// reports again, with the new number. A report with another number does not count, and gets its response at once.
func (api *API) clock(c *gin.Context) error {
	o, err := request.ReadObject(c)
	if err != nil {
		return err
	}
	knownRound, waiting := o.NumberOr("round", 0, 0, int64(request.MaxNumber)), waitingOf(o)
	wait := time.Duration(o.NumberOr("waitMs", 0, 0, request.MaxWaitMs)) * time.Millisecond
	if o.Err != nil {
		return o.Err
	}
	end, err := api.live.Admit(c)
	if err != nil {
		return err
	}
	defer end()
	limit := time.NewTimer(wait)
	defer limit.Stop()
	select {
	case <-api.rounds.report(knownRound, waiting):
	case <-limit.C:
	case <-api.live.Drain:
	case <-c.Request.Context().Done():
		return c.Request.Context().Err()
	}
	// Read the round before the skipped time. Otherwise a host could get the round after a jump with the time before it.
	round := api.rounds.current()
	return response.Value(c, http.StatusOK, struct {
		Round     int64 `json:"round"`
		SkippedMs int64 `json:"skippedMs"`
	}{round, api.node.SkippedMs(api.node.Clock().Now)})
}

// waitingOf reads the field "waiting": the leases of the host's runs that only wait.
func waitingOf(o *request.Object) (waiting []lease) {
	for _, v := range gjson.ParseBytes(o.Raw("waiting", gjson.Result.IsArray, "an array of {runId, epoch}")).Array() {
		epoch, whole := request.ParseNumber(v.Get("epoch").Raw)
		run := v.Get("runId")
		if run.Type != gjson.String || !whole {
			o.Fail("waiting", "must be an array of {runId, epoch}")
		}
		waiting = append(waiting, lease{event.RunID(run.Str), event.Epoch(epoch)})
	}
	return waiting
}
