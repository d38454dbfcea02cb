package bucket

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/internal/sleep"
)

// echo responds to each request with its body, after the delay for its number.
type echo struct {
	delays   []time.Duration
	requests atomic.Int32
}

func (e *echo) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := sleep.For(r.Context(), e.delays[min(int(e.requests.Add(1)), len(e.delays))-1]); err != nil {
		return nil, err
	}
	return &http.Response{Body: readCloser{cancellable{r.Context().Err, r.Body}, r.Body}}, nil
}

func TestRequestsThatHang(t *testing.T) {
	const hang, slow = time.Hour, 4 * time.Second
	for name, c := range map[string]struct {
		query    string
		delays   []time.Duration
		took     time.Duration // two calls together
		requests int32
	}{
		"none":           {"", []time.Duration{0}, 0, 2},
		"one":            {"", []time.Duration{hang, 0}, hedgeAfter, 3},
		"two in a row":   {"", []time.Duration{hang, hang, 0}, 2 * hedgeAfter, 4},
		"every other":    {"", []time.Duration{hang, 0, hang, 0}, 2 * hedgeAfter, 4},
		"all are slow":   {"", []time.Duration{slow}, 2 * slow, maxCopies + 1},
		"a part is slow": {"?uploadId=1", []time.Duration{slow, 0}, slow, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			server, began := &echo{delays: c.delays}, time.Now()
			sender := &transport{usual: server, hedged: &hedger{next: server}}
			for range 2 {
				r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://bucket.invalid/x"+c.query, strings.NewReader("content"))
				resp, err := sender.RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "content" {
					t.Errorf("%s: the server got %q, error %v", name, body, err)
				}
				resp.Body.Close()
			}
			if took := time.Since(began).Truncate(time.Millisecond); took != c.took || server.requests.Load() != c.requests {
				t.Errorf("%s: %d requests in %s, want %d in %s", name, server.requests.Load(), took, c.requests, c.took)
			}
		})
	}
}
