package client_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/mocknode"
	"github.com/runlog/runlog/internal/test/tier"
)

// slowLink is a server behind a connection that carries one MiB per second.
type slowLink struct{ response string }

func (l slowLink) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/v1/access" {
		l.response = mocknode.Access
	}
	n, err := io.Copy(io.Discard, r.Body)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(time.Duration(n) * time.Second >> 20):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(&slowBody{r: r, rest: l.response})}, nil
}

type slowBody struct {
	r    *http.Request
	rest string
}

func (b *slowBody) Read(p []byte) (int, error) {
	if b.rest == "" {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), 256<<10)], b.rest)
	b.rest = b.rest[n:]
	select {
	case <-time.After(time.Duration(n) * time.Second >> 20):
		return n, nil
	case <-b.r.Context().Done():
		return 0, b.r.Context().Err()
	}
}

// TestLargeEventOnSlowLink: the largest event can be sent and read, although this takes longer than the usual
// limit of a call.
func TestLargeEventOnSlowLink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		large := `{"type":"CUSTOM","name":"photo","value":"` + strings.Repeat("x", event.MaxEventBytes-100) + `"}`
		connect := func(response string) *client.Client {
			c, err := client.New(client.Config{Servers: []string{"http://n1"}, HTTPClient: &http.Client{Transport: slowLink{response}}})
			if err != nil {
				t.Fatal(err)
			}
			return c
		}
		b := withProducer(event.Batch{Run: "r", Events: []event.Event{{Raw: []byte(large)}}})
		if done, err := connect(`{"firstOffset":0,"tail":1}`).Append(t.Context(), b); err != nil || done.Tail != 1 {
			t.Errorf("append: %+v, %v", done, err)
		}
		page, err := connect(fmt.Sprintf(`{"events":[{"offset":0,"event":%s}],"tail":1}`, large)).Events(t.Context(), "r", client.EventsQuery{})
		if err != nil || len(page.Records) != 1 || string(page.Records[0].Raw) != large {
			t.Errorf("events: %d, %v", len(page.Records), err)
		}
	})
}
