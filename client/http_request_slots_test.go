package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

const anyResponse = `{"runId":"r","tail":1,"epoch":1,"open":null}`

// createMany starts 500 creations at once, and gives check the error of each.
func createMany(ctx context.Context, c *client.Client, n client.NewRun, check func(error)) (wait func()) {
	var calls sync.WaitGroup
	for range 500 {
		calls.Go(func() {
			_, err := c.CreateRun(ctx, n)
			check(err)
		})
	}
	return calls.Wait
}

func neverRespond(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
}

func TestWaitForAConnectionIsNoSilence(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(b.serve(neverRespond), b.serve(func(w http.ResponseWriter, r *http.Request) {
			if sent := r.Header.Get("Runlog-Now"); r.Method == http.MethodPost && sent != strconv.FormatInt(time.Now().UnixMilli(), 10) {
				t.Errorf("the clock %s would shift the start time", sent)
			}
			time.Sleep(time.Second)
			_, _ = io.WriteString(w, anyResponse)
		}))
		createMany(t.Context(), c, client.NewRun{StartAt: 1}, func(err error) {
			if err != nil {
				t.Error(err)
			}
		})()
	})
}

func TestOutageFailsWaitingRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		var unsent atomic.Int32
		began := time.Now()
		createMany(t.Context(), b.client(b.serve(neverRespond)), client.NewRun{}, func(err error) {
			if errors.Is(err, client.ErrUnavailable) {
				unsent.Add(1)
			}
		})()
		if took := time.Since(began); unsent.Load() != 500-64 || took > 5*time.Second {
			t.Errorf("%d calls were not sent, after %v", unsent.Load(), took)
		}
	})
}

func TestHostsPassWaitingRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(b.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/runs" || r.URL.Query().Has("waitMs") {
				neverRespond(w, r)
			}
			_, _ = io.WriteString(w, anyResponse)
		}))
		ctx, cancel := context.WithCancel(t.Context())
		defer createMany(ctx, c, client.NewRun{}, func(error) {})()
		defer cancel()
		for range 100 {
			go c.Result(ctx, "r")
		}
		synctest.Wait()
		began := time.Now()
		_, read := c.Run(ctx, "r", client.View{})
		_, appended := c.Append(ctx, event.Batch{Run: "r", Events: []event.Event{{Raw: []byte(`{"type":"RUN_STARTED"}`)}}})
		_, renewed := c.Renew(ctx, "r", 1, 0)
		_, cancelled := c.Cancel(ctx, "r", "", 0)
		if err := errors.Join(read, appended, renewed, cancelled); err != nil || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
