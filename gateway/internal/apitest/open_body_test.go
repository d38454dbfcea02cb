//go:build e2e

package apitest_test

import (
	"io"
	"testing"
	"time"
)

// The client of a stream waits for the response's header before it ends its body. So a rejection must not wait for this end.
func TestRejectionDoesNotWaitForAnOpenBody(t *testing.T) {
	secured(t, func(s *secure) {
		s.must("POST", "/v1/runs", `{"runId":"r"}`)
		for _, c := range []struct {
			credential, path string
			headers          []string
			want             int
		}{
			{"", "/v1/append", nil, 401},
			{s.root.Text(), "/v1/append", []string{"Run-Epoch", "1"}, 400},
			{s.root.Text(), "/v1/appends", nil, 404},
			{"", "/v1/runs/r/events", nil, 401},
		} {
			body, more := io.Pipe()
			giveUp := time.AfterFunc(5*time.Second, func() { more.Close() })
			r := s.request(c.credential, "POST", c.path, "", c.headers...)
			r.Body, r.GetBody, r.ContentLength = body, nil, -1
			a := s.send(r)
			if open := giveUp.Stop(); a.status != c.want || !open {
				s.Errorf("%s: %d, want %d; the body was still open: %v", c.path, a.status, c.want, open)
			}
			more.Close()
		}
	})
}
