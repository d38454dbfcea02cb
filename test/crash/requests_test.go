//go:build e2e

package crash

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// sender keeps enough connections for the tests that send side by side.
var sender = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

// send sends one request to a node. Without a response the status is 0. header has pairs of name and value.
func send(t *testing.T, n *localnode.Node, method, path, body string, header ...string) (status int, response string) {
	req, err := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := sender.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(b)
}

// responds sends a request until the node has a leader for it, and checks the status.
func responds(t *testing.T, n *localnode.Node, want int, method, path, body string) (response string) {
	t.Helper()
	var status int
	await.Until(t, "it answers "+method+" "+path, func() bool {
		status, response = send(t, n, method, path, body)
		return !strings.Contains(response, `"code":"unavailable"`)
	})
	if status != want {
		t.Fatalf("%s: %s %s: %d %s, want status %d", n.ID, method, path, status, response, want)
	}
	return response
}
