package gateway

import (
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"testing"
)

// Clients that cannot stream a request send many short ones. These must not need a new connection each.
func TestShortAppendRequestsShareAConnection(t *testing.T) {
	t.Parallel()
	h := start(t)
	for i, run := range []string{"a", "b", "c"} {
		reused := false
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) { reused = c.Reused }})
		req, err := http.NewRequestWithContext(ctx, "POST", h.srv.URL+"/v1/append", strings.NewReader(appendLine("1", run, started())))
		if err != nil {
			t.Fatal(err)
		}
		resp, err := h.http.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.HasPrefix(string(answer), `{"id":1,"firstOffset":0,"tail":1,`) {
			t.Fatalf("run %s: %s, %v", run, answer, err)
		}
		if i > 0 && !reused {
			t.Errorf("the request for run %s needed a new connection", run)
		}
	}
}
