package apitest

import (
	"fmt"
	"strings"
	"testing"
)

// Clients that cannot stream a request send many short ones. These must not need a new connection each.
func TestShortAppendRequestsShareAConnection(t *testing.T) {
	t.Parallel()
	_, ask := start(t).raw()
	for _, run := range []string{"a", "b", "c"} {
		body := appendLine("1", run, started())
		response := ask(fmt.Sprintf("POST /v1/append HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
		if !strings.HasPrefix(response, `200 {"id":1,"firstOffset":0,"tail":1,`) {
			t.Fatalf("run %s: %s", run, response)
		}
	}
}
