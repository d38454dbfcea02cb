package proptest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/internal/test/tier"
)

// brittle makes connections that break after a random number of bytes, in either direction.
type brittle struct {
	c  *testcluster.Cluster
	mu sync.Mutex
	r  *rand.Rand
}

func (b *brittle) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := b.c.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	conn := &brittleConn{Conn: c}
	conn.left.Store(int64(1 << (8 + b.r.IntN(12))))
	return conn, nil
}

type brittleConn struct {
	net.Conn
	left atomic.Int64
}

var errBroken = errors.New("the connection broke")

func (c *brittleConn) spend(n int) (int, error) {
	left := c.left.Add(-int64(n))
	if left >= 0 {
		return n, nil
	}
	return max(0, n+int(left)), errBroken
}

func (c *brittleConn) Write(p []byte) (int, error) {
	n, broken := c.spend(len(p))
	n, err := c.Conn.Write(p[:n])
	if broken != nil {
		c.Conn.Close()
	}
	return n, errors.Join(err, broken)
}

func (c *brittleConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n, broken := c.spend(n); broken != nil {
		c.Conn.Close()
		return n, broken
	}
	return n, err
}

// counting counts the streams of appends that a client opened.
type counting struct {
	http.RoundTripper
	streams atomic.Int64
}

func (c *counting) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.RoundTripper.RoundTrip(r)
	if err == nil && r.URL.Path == "/v1/append" && resp.StatusCode == http.StatusOK {
		c.streams.Add(1)
	}
	return resp, err
}

// TestAppendStreams: many writers share a client, and so its stream of appends. Its connections break at random points, and
// leaders change. At the end, each run has exactly the acknowledged events, once, in order and at the acknowledged offsets.
func TestAppendStreams(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var streams int64
	play := func(t *testing.T, seed uint64) { streams += streamSchedule(t, seed) }
	for _, seed := range seeds(2, 25) {
		schedule(t, seed, play)
	}
	for seed := uint64(1); streams == 0 && seed < 8; seed++ { // early failures can keep the client at single requests
		schedule(t, seed, play)
	}
	if streams == 0 {
		t.Error("no stream was opened")
	}
}

// streamSchedule returns how many streams the client has opened.
func streamSchedule(t *testing.T, seed uint64) int64 {
	c := testcluster.Start(t)
	r := rand.New(rand.NewPCG(seed, 11))
	transport := &http.Transport{DialContext: (&brittle{c: c, r: rand.New(rand.NewPCG(seed, 12))}).dial, MaxIdleConnsPerHost: 64}
	defer transport.CloseIdleConnections()
	trips := &counting{RoundTripper: transport}
	cl := c.Client(client.Config{HTTPClient: &http.Client{Transport: trips}, RetryFor: time.Minute})
	ctx, stop := context.WithCancel(t.Context())
	acked := make([][]string, 24)
	var writing sync.WaitGroup
	for w := range acked {
		writing.Go(func() { acked[w] = writeNumbered(ctx, t, cl, runOf(w)) })
	}
	for range 6 {
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
		switch i := r.IntN(3); r.IntN(3) {
		case 0:
			_ = c.Node(i).TransferLeadership(ctx)
		case 1:
			c.Stop(i)
			time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
			c.Open(i)
		}
	}
	stop()
	writing.Wait()
	c.Settle()
	for w, want := range acked {
		if got := stored(t, c, 0, runOf(w)); !slices.Equal(got, want) {
			t.Errorf("run %d has %d events, %d were acknowledged:\n%q\n%q", w, len(got), len(want), got, want)
		}
	}
	return trips.streams.Load()
}

// beat is when all writers send their next append, so that many are in progress at the same time.
const beat = 100 * time.Millisecond

// writeNumbered appends numbered batches until ctx ends. It repeats each one until it is acknowledged.
func writeNumbered(ctx context.Context, t *testing.T, cl *client.Client, run event.RunID) (acked []string) {
	for seq := uint64(0); ctx.Err() == nil; seq++ {
		raws := []string{`{"type":"RUN_STARTED"}`}
		if seq > 0 {
			raws = nil
			for i := range 1 + seq%3 {
				raws = append(raws, fmt.Sprintf(`{"type":"CUSTOM","name":"ü","value":"%d.%d"}`, seq, i))
			}
		}
		b := event.Batch{Run: run, Producer: &event.Producer{ID: "p", Seq: seq}}
		for _, raw := range raws {
			b.Events = append(b.Events, event.Event{Raw: []byte(raw)})
		}
		got, err := cl.Append(t.Context(), b)
		for errors.Is(err, client.ErrOutcomeUnknown) || errors.Is(err, client.ErrUnavailable) {
			got, err = cl.Append(t.Context(), b)
		}
		if err != nil || int(got.FirstOffset) != len(acked) || int(got.Tail) != len(acked)+len(raws) {
			t.Errorf("append %d to run %s at %d: %+v, %v", seq, run, len(acked), got, err)
			return acked
		}
		acked = append(acked, raws...)
		time.Sleep(time.Until(time.Now().Truncate(beat).Add(beat)))
	}
	return acked
}
