package load_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/load"
)

func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

// TestConn: one connection can carry successful and failed requests. After the server closes it, the next
// request opens a new one.
func TestConn(t *testing.T) {
	t.Parallel()
	addr := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/bad":
			http.Error(w, "no such thing", http.StatusConflict)
		case "/drop":
			panic(http.ErrAbortHandler)
		default:
			w.Header().Set("X-Saw", r.Header.Get("X-Sent"))
			w.WriteHeader(http.StatusOK)
		}
	})
	c, err := load.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	get := func(path string) error { return c.Do(load.Request("GET", addr, path, "X-Sent: 1\r\n", nil)) }
	if err := get("/"); err != nil {
		t.Fatal(err)
	}
	var status *load.StatusError
	if err := get("/bad"); !errors.As(err, &status) || status.Status != 409 || !strings.Contains(status.Body, "no such thing") {
		t.Fatalf("bad: %v", err)
	}
	if err := get("/drop"); err == nil || errors.As(err, &status) {
		t.Fatalf("drop: %v", err)
	}
	if err := get("/"); err != nil {
		t.Fatalf("after drop: %v", err)
	}
}

// TestRun: each request that is acknowledged during the measurement is counted once. Failures are counted and
// do not stop a loop.
func TestRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var good, bad atomic.Int64
		ops := []load.Op{
			func() error { time.Sleep(3 * time.Millisecond); good.Add(1); return nil },
			func() error { bad.Add(1); return errors.New("refused") },
		}
		r := load.Run(t.Context(), ops, time.Second)
		if want := int64(1000 / 3); r.Requests < want || r.Requests > want+1 || r.Requests >= good.Load() || r.P50 != 3*time.Millisecond {
			t.Errorf("%d requests counted, want %d; %d were made, and took %v", r.Requests, want, good.Load(), r.P50)
		}
		if r.Errors != bad.Load() || r.Errors < 1000 || r.FirstErr != "refused" || r.Writers != 2 {
			t.Errorf("result %+v, %d failed", r, bad.Load())
		}
	})
}

// TestQuantiles: the quantiles of numbers with a known result are correct.
func TestQuantiles(t *testing.T) {
	t.Parallel()
	var d []time.Duration
	for i := 99; i >= 0; i-- {
		d = append(d, time.Duration(i))
	}
	if p50, p99 := load.Quantiles(d); p50 != 50 || p99 != 99 {
		t.Errorf("p50 %d, p99 %d", p50, p99)
	}
	if p50, p99 := load.Quantiles(nil); p50 != 0 || p99 != 0 {
		t.Error("of nothing")
	}
}

// Other servers return 204, which has no length. Any other response without a length is an error.
func TestConnNoContent(t *testing.T) {
	t.Parallel()
	status := http.StatusNoContent
	addr := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		http.NewResponseController(w).Flush() // sends the response chunked if it may have a body
	})
	c, err := load.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		if err := c.Do(load.Request("POST", addr, "/", "", nil)); err != nil {
			t.Fatal(err)
		}
	}
	status = http.StatusOK
	if err := c.Do(load.Request("POST", addr, "/", "", nil)); err == nil {
		t.Error("an answer of unknown length was taken")
	}
}

// TestSustain: each second has the requests that were acknowledged in it. A pause of the server is visible.
func TestSustain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		op := func() error {
			time.Sleep(100*time.Millisecond - time.Microsecond)
			if at := time.Since(began); at > 4*time.Second && at < 6*time.Second {
				time.Sleep(6*time.Second - at)
			}
			return nil
		}
		seen := 0
		s := load.Sustain(t.Context(), []load.Op{op, op}, 20*time.Second, func(int, int64) { seen++ })
		if len(s.Requests) != 20 || seen != 20 || s.Errors != 0 {
			t.Fatalf("%+v, %d seconds were seen", s, seen)
		}
		if m, slow := s.Median(), s.SlowestTenth(); m != 20 || slow > 3 {
			t.Errorf("median %v, slowest tenth %v of %v", m, slow, s.Requests)
		}
	})
}
