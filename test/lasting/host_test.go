//go:build e2e || soak

package lasting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// hostLink is the way from a host to the nodes. Claims are faster than all other requests, so they overtake the renewals.
type hostLink struct {
	nodes       http.RoundTripper
	cut         atomic.Bool
	keepsClaims bool // they pass during a cut, like one that already waits at a node
}

func (l *hostLink) RoundTrip(r *http.Request) (*http.Response, error) {
	isClaim := r.URL.Path == "/v1/claims"
	if l.cut.Load() && !(isClaim && l.keepsClaims) {
		return nil, errors.New("the proxy is down")
	}
	if !isClaim {
		_ = sleep.For(r.Context(), 1500*time.Millisecond) // the transport reports the end of the context
	}
	return l.nodes.RoundTrip(r)
}

// The leases expire, because the cluster is healthy. The host keeps its runs, and still takes over that of a dead process
// with the same name.
func TestOnlyTheHostIsCutOff(t *testing.T) {
	for name, keepsClaims := range map[string]bool{"all requests": false, "all but claims": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
				const jobs = 10
				for n := range jobs {
					c.Must(201, 0, "POST", "/v1/runs", fmt.Sprintf(`{"runId":"job-%d","takeoverMs":600000}`, n))
				}
				c.Must(200, 0, "POST", "/v1/claims", `{"holder":"h","leaseMs":30000}`)

				link := &hostLink{nodes: c.Transport(), keepsClaims: keepsClaims}
				host := c.Client(client.Config{Servers: []string{c.URLs()[c.Follower()]}, HTTPClient: &http.Client{Transport: link}})
				payments, paid := servePayments(t, host)
				await.Until(t, "the payments have begun", func() bool { return payments.Load() == jobs-1 })
				link.cut.Store(true)
				close(paid)
				await.Pass(75 * time.Second)
				link.cut.Store(false)

				reader := c.Client(client.Config{})
				for n := range jobs {
					run := await.Value(t, "the job has ended", func() event.Run {
						run, _ := reader.Run(t.Context(), event.RunID(fmt.Sprint("job-", n)), client.View{}) // the next attempt may succeed
						return run
					}, func(run event.Run) bool { return run.Ended })
					if takenOver := run.Epoch > 1; run.Status != event.StatusCompleted || takenOver != (n == 0) {
						t.Errorf("%s is %s at epoch %d", run.RunID, run.Status, run.Epoch)
					}
				}
				if payments.Load() != jobs {
					t.Errorf("%d jobs have made %d payments", jobs, payments.Load())
				}
			})
		})
	}
}

// servePayments runs the host h until the test ends. Its payments return when paid is closed.
func servePayments(t *testing.T, c *client.Client) (begun *atomic.Int64, paid chan struct{}) {
	begun, paid = new(atomic.Int64), make(chan struct{})
	agent := func(ctx context.Context, _ event.Run) error {
		_, err := steps.Do(ctx, "pay", func(context.Context, *steps.Step) (string, error) {
			begun.Add(1)
			<-paid
			return "receipt", nil
		})
		return err
	}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		host := steps.Host{Holder: "h", Logger: slog.New(slog.DiscardHandler)}
		if err := host.Serve(t.Context(), c, agent); err != nil {
			t.Error(err)
		}
	})
	return begun, paid
}
