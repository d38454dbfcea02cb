package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestThrottledLog: a peer that is down causes one line per minute. All other lines are written.
func TestThrottledLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(newThrottledLog(slog.NewTextHandler(&out, nil)))
		raft := log.With("component", "raft")
		for range 3 * 60 {
			raft.Warn("failed to appendEntries to", "peer", "{Suffrage:Voter ID:n3 Address:127.0.0.1:3}", "error", "refused")
			raft.Warn("failed to heartbeat to", "peer", "127.0.0.1:3", "error", "refused")
			raft.Warn("failed to contact", "server-id", "n3")
			time.Sleep(time.Second)
		}
		raft.Warn("failed to heartbeat to", "peer", "127.0.0.1:2")
		log.Warn("failed to do something else")
		log.Warn("failed to do something else")
		if n := strings.Count(out.String(), "\n"); n != 6 || !strings.Contains(out.String(), "leftOut=179") {
			t.Errorf("%d lines:\n%s", n, out.String())
		}
	})
}
