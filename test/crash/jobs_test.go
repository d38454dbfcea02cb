//go:build e2e

package crash

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/release"
)

// TestRestorePaused restores a backup for a drill. The backup is of the last release.
func TestRestorePaused(t *testing.T) {
	t.Parallel()
	wakes := make(chan string, 1000)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		wakes <- gjson.GetBytes(body, "subscription_id").Str
	}))
	defer receiver.Close()
	awaitBothWakes := func() {
		for seen := map[string]bool{}; len(seen) < 2; {
			seen[await.Receive(t, "a wake", wakes)] = true
		}
	}
	allow := []string{"--webhook-allow", "127.0.0.0/8"}
	old := prepareGroup(t, t.TempDir(), 1, allow...)
	old.Nodes[0].Binary = release.LastBinary(t)
	old.Start()
	awaitClaims(old)
	old.must("PUT", "/v1/stream/in", "")
	for id, of := range map[string]string{"runs": `"ready":{"agent":"pay"}`, "stream": `"streams":["in"]`} {
		old.must("PUT", "/v1/stream/__ds/subscriptions/"+id, fmt.Sprintf(`{"type":"webhook","webhook":{"url":%q},%s,"lease_ttl_ms":600000}`, receiver.URL, of))
	}
	old.must("POST", "/v1/stream/in", "1")
	old.must("POST", "/v1/runs", `{"runId":"salary","agent":"pay"}`)
	awaitBothWakes()
	backup := filepath.Join(old.Dir, "backup")
	old.Run("backup", "-o", backup, "--server", old.Servers())
	old.Nodes[0].Kill()

	g := prepareGroup(t, t.TempDir(), 1, allow...)
	restore := []string{"restore", backup, "--keep-keys", "--id", "n1", "--bootstrap", g.Members(), "--data"}
	if said := g.Run(append(restore, t.TempDir(), "--resume")...); !strings.Contains(said, "1 open run will go on") || !strings.Contains(said, "run again") {
		t.Errorf("with --resume, restore says: %s", said)
	}
	g.Run(append(restore, g.Nodes[0].Dir, "--paused")...)
	for len(wakes) > 0 { // the old node can have repeated one
		<-wakes
	}
	g.Start()
	// While this run waits for its time, the leader looks for wakes more than once.
	g.must("POST", "/v1/runs", fmt.Sprintf(`{"runId":"later","agent":"other","startAt":%d}`, time.Now().Add(1500*time.Millisecond).UnixMilli()))
	await.Equal(t, "what the later run waits for", "pause", func() string { return g.member("later", "wait.for") })
	claimGets(g, "other")
	if got := g.member("salary", "wait.for"); got != "pause" || len(wakes) > 0 {
		t.Fatalf("the restored run waits for %q, and the cluster has sent %d webhooks", got, len(wakes))
	}

	g.Run("agents", "resume", "--all", "--server", g.Servers())
	awaitBothWakes()
	claimGets(g, "pay", "salary")
}
