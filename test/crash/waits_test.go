//go:build e2e

package crash

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// TestRestoreSleepingRuns restores a backup with runs that their hosts have released, each for another reason.
func TestRestoreSleepingRuns(t *testing.T) {
	t.Parallel()
	old := newGroup(t, 1)
	awaitClaims(old)
	const window = `"takeoverMs":600000`
	for _, id := range []string{"timer", "message", "caller"} {
		old.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"agent":%[1]q,%s}`, id, window))
		claimGets(old, id, id)
	}
	child := gjson.Get(old.must("POST", "/v1/runs/caller/calls", `{"calls":[{"key":"k"}]}`, "Run-Epoch", "1"), "calls.0.runId").Str
	until := time.Now().Add(3 * time.Second).UnixMilli()
	for id, wait := range map[string]string{"timer": fmt.Sprint(`{"until":`, until, "}"), "message": `{"message":true}`, "caller": `{"calls":["k"]}`} {
		old.must("POST", "/v1/runs/"+id+"/wait", wait, "Run-Epoch", "1")
	}
	backup := filepath.Join(old.Dir, "backup")
	old.Run("backup", "-o", backup, "--server", old.Servers())
	old.Nodes[0].Kill()

	g := prepareGroup(t, t.TempDir(), 1)
	g.Run("restore", backup, "--keep-keys", "--resume", "--id", "n1", "--data", g.Nodes[0].Dir, "--bootstrap", g.Members())
	g.Start()
	await.Equal(t, "what the timer's run waits for", "host", func() string { return g.member("timer", "wait.for") })
	claimGets(g, "timer", "timer")
	claimGets(g, "message")
	g.must("POST", "/v1/runs", `{"threadId":"message","agent":"message","onBusy":"enqueue"}`)
	claimGets(g, "message", "message")
	claimGets(g, "caller")
	g.must("POST", "/v1/runs/"+url.PathEscape(child)+"/cancel", "")
	claimGets(g, "caller", "caller")
}

// TestManyWakeAtOnce lets many runs sleep until the same moment, and starts all nodes again before it. Each run gets a host
// once, and not too early. The test reports how long that takes, and how the appends of another run fare meanwhile.
func TestManyWakeAtOnce(t *testing.T) {
	t.Parallel()
	runs := tier.Pick(500, 100_000)
	g := newGroup(t, 3)
	awaitClaims(g)
	inParallel := func(each func(i int)) {
		const workers = 64
		var all sync.WaitGroup
		for w := range workers {
			all.Go(func() {
				for i := w; i < runs; i += workers {
					each(i)
				}
			})
		}
		all.Wait()
	}
	claimAll := func(epoch, notBefore int64) {
		for got := 0; got < runs && !t.Failed(); {
			response := await.Value(t, "a claim gets runs", func() gjson.Result {
				return gjson.Parse(g.must("POST", "/v1/claims", `{"holder":"h","max":1000,"leaseMs":600000,"waitMs":1000}`))
			}, func(r gjson.Result) bool { return r.Get("runs.#").Int() > 0 })
			for _, e := range response.Get("runs.#.epoch").Array() {
				if got++; e.Int() != epoch || response.Get("now").Int() < notBefore {
					t.Fatalf("a run has the epoch %s at %s, want %d from %d on", e, response.Get("now"), epoch, notBefore)
				}
			}
		}
	}
	began := time.Now()
	inParallel(func(i int) { g.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":"r%d","takeoverMs":3600000}`, i)) })
	creating := time.Since(began)
	claimAll(1, 0)
	until := time.Now().Add(min(2*creating+tier.Pick(3*time.Second, 30*time.Second), await.Limit))
	inParallel(func(i int) {
		g.must("POST", fmt.Sprintf("/v1/runs/r%d/wait", i), fmt.Sprint(`{"until":`, until.UnixMilli(), "}"), "Run-Epoch", "1")
	})
	g.Start()
	await.Until(t, "the time has almost come", func() bool { return time.Until(until) < 2*time.Second })

	ctx, stop := context.WithCancel(t.Context())
	var before, during []timed
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	g.must("POST", "/v1/runs", `{"runId":"other","holder":"w","leaseMs":600000}`)
	writer.Go(func() {
		for ctx.Err() == nil {
			sent := time.Now()
			g.must("POST", "/v1/runs/other/events", `{"type":"CUSTOM","name":"n","value":1}`, "Run-Epoch", "1")
			if sent.Before(until) {
				before = append(before, timed{sent, time.Since(sent)})
			} else {
				during = append(during, timed{sent, time.Since(sent)})
			}
		}
	})
	claimAll(2, until.UnixMilli())
	took := time.Since(until)
	stop()
	writer.Wait()
	claimGets(g, "")
	t.Logf("%d runs had a host after %v; appends before: %s; meanwhile: %s", runs, took, spread(before), spread(during))
}

// TestReadyRunWakesAWebhook plays a host that scales to zero.
func TestReadyRunWakesAWebhook(t *testing.T) {
	t.Parallel()
	wakes := make(chan gjson.Result, 1000)
	var once sync.Once
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Header.Get("Webhook-Signature") == "" {
			t.Error("a wake has no signature")
		}
		once.Do(func() { w.WriteHeader(http.StatusServiceUnavailable) })
		wakes <- gjson.ParseBytes(body)
	}))
	defer receiver.Close()
	g := prepareGroup(t, t.TempDir(), 1, "--webhook-allow", "127.0.0.0/8")
	g.Start()
	awaitClaims(g)
	subscribe := func(id, ready string) {
		got := g.must("PUT", "/v1/stream/__ds/subscriptions/"+id, fmt.Sprintf(`{"type":"webhook","webhook":{"url":%q},"ready":%s,"lease_ttl_ms":1000}`, receiver.URL, ready))
		if gjson.Get(got, "ready").Raw != ready {
			t.Errorf("the subscription is %s", got)
		}
	}
	g.must("POST", "/v1/claims", `{"holder":"h","agent":"served","max":0,"leaseMs":600000}`)
	subscribe("served", `{"agent":"served"}`)
	subscribe("elsewhere", `{"agent":"a","prefix":"b:"}`)
	subscribe("wanted", `{"agent":"a","prefix":"a:"}`)
	g.must("POST", "/v1/runs", `{"agent":"served"}`)
	g.must("POST", "/v1/runs", `{"runId":"a:1","agent":"a"}`)
	// The first delivery fails. The others succeed, but no host claims.
	for seen := map[string]bool{}; len(seen) < 3; {
		wake := await.Receive(t, "a wake", wakes)
		if seen[wake.Get("wake_id").Str] = true; wake.Get("subscription_id").Str != "wanted" || wake.Get("ready.agent").Str != "a" {
			t.Fatalf("the receiver gets %s", wake)
		}
	}
	claimGets(g, "a", "a:1")
}
