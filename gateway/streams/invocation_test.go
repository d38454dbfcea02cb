package streams

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/internal/test/tier"
)

// platform is a leader with subscriptions to ready runs, and their receiver. It responds only when a test says so.
type platform struct {
	Subscriptions
	flow.Watch
	count     int // of subscriptions
	unserved  atomic.Bool
	full      atomic.Uint64 // the number of hosts, while they have no room for a ready run
	responses chan string

	begun, open atomic.Int64
}

func (p *platform) ReadyWebhooks() (all []command.Subscription) {
	for i := range p.count {
		config := command.SubscriptionConfig{URL: "https://receiver.test", LeaseMs: 30_000, Ready: new(command.ReadyRuns)}
		all = append(all, command.Subscription{ID: command.SubscriptionID(fmt.Sprint(i)), Config: config})
	}
	return all
}
func (p *platform) Unserved(command.ReadyRuns) bool          { return p.unserved.Load() }
func (p *platform) Leads() bool                              { return true }
func (p *platform) WokenWebhooks() []command.Subscription    { return nil }
func (p *platform) SigningKeys() (command.SigningKeys, bool) { return command.SigningKeys{}, true }
func (p *platform) WatchSubscriptions() flow.Watch           { return p }
func (p *platform) C() <-chan struct{}                       { return nil }
func (p *platform) Close()                                   {}

func (p *platform) Unclaimed(command.ReadyRuns) (uint64, bool) {
	hosts := p.full.Load()
	return hosts, hosts > 0
}

func (p *platform) Propose(context.Context, command.Command) (command.Result, error) {
	return command.Result{}, nil
}

func (p *platform) RoundTrip(r *http.Request) (*http.Response, error) {
	p.begun.Add(1)
	p.open.Add(1)
	defer p.open.Add(-1)
	select {
	case response := <-p.responses:
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(response))}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// onPlatform runs a test while wakes are delivered. Its function after lets time pass, and then checks the deliveries.
func onPlatform(t *testing.T, count int, test func(p *platform, after func(d time.Duration, begun, open int64))) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := &platform{count: count, responses: make(chan string)}
		p.unserved.Store(true)
		w := NewWebhooks(p, p, WebhookTargets{}, slog.New(slog.DiscardHandler))
		w.client.Transport = p
		ctx, stop := context.WithCancel(t.Context())
		var delivering sync.WaitGroup
		defer delivering.Wait()
		defer stop()
		delivering.Go(func() { w.Deliver(ctx) })
		test(p, func(d time.Duration, begun, open int64) {
			t.Helper()
			time.Sleep(d)
			if synctest.Wait(); p.begun.Load() != begun || p.open.Load() != open {
				t.Fatalf("%d deliveries have begun, and %d are open. Want %d and %d", p.begun.Load(), p.open.Load(), begun, open)
			}
		})
	})
}

func TestTheClusterWaitsForAServerlessHost(t *testing.T) {
	onPlatform(t, 1, func(p *platform, after func(time.Duration, int64, int64)) {
		after(time.Second, 1, 1)
		p.unserved.Store(false)
		after(15*time.Minute, 1, 1)

		p.unserved.Store(true) // the host has left, and its response is on the way
		after(200*time.Millisecond, 1, 1)
		p.responses <- `{"runs":1}`
		after(0, 2, 1)

		after(10*time.Millisecond, 2, 1)
		p.responses <- `{"runs":1}` // no poll has seen this host
		after(0, 3, 1)

		p.responses <- `{"runs":0}` // this one could not take the run
		after(29*time.Second, 3, 0)
		after(2*time.Second, 4, 1)

		p.unserved.Store(false)
		after(time.Minute, 4, 1)
		p.unserved.Store(true) // the host is dead, and its platform keeps the request open
		after(time.Second, 5, 2)
	})
}

func TestOpenWakesHoldUpNoOthersAndHaveALimit(t *testing.T) {
	tier.Long(t)
	const count = maxDeliveries + 1
	onPlatform(t, count, func(p *platform, after func(time.Duration, int64, int64)) {
		after(time.Second, count, count)
		after(maxInvocations*30*time.Second, (maxInvocations+1)*count, maxInvocations*count)
	})
}

func TestFullHandlersGetAFurtherOneUpToALimit(t *testing.T) {
	onPlatform(t, 1, func(p *platform, after func(time.Duration, int64, int64)) {
		after(time.Second, 1, 1)
		p.unserved.Store(false)
		for hosts := int64(1); hosts < maxHandlers; hosts++ {
			p.full.Add(1)
			after(responseGrace/2, hosts, hosts)
			after(5*time.Second, hosts+1, hosts+1) // one wake for a whole cold start
		}
		p.full.Add(1)
		after(time.Minute, maxHandlers, maxHandlers)
		p.responses <- `{"runs":1}`
		after(time.Second, maxHandlers+1, maxHandlers)
	})
}

func TestAFullHostThatHasRespondedGetsNoFurtherOne(t *testing.T) {
	onPlatform(t, 1, func(p *platform, after func(time.Duration, int64, int64)) {
		p.responses <- ""
		p.unserved.Store(false)
		p.full.Store(1)
		after(time.Minute, 1, 0)
	})
}

func TestAFurtherWakeWithoutAHostDoesNotDelayTheNextOne(t *testing.T) {
	onPlatform(t, 1, func(p *platform, after func(time.Duration, int64, int64)) {
		after(time.Second, 1, 1)
		p.unserved.Store(false)
		p.full.Store(1)
		after(time.Second, 2, 2)
		p.unserved.Store(true)
		after(time.Second, 3, 3)
	})
}
