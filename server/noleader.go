package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// Times of the warnings about a missing leader.
const (
	waitingAfter = 5 * time.Second
	waitingEvery = time.Minute
)

// reportNoLeader logs which members cannot be reached while the node knows no leader. For example, the first
// node of a new cluster waits for the others, and the operator should see for which ones. at is this node's address for
// the others. If they know another one, the node will never have a leader.
func reportNoLeader(ctx context.Context, self, at string, members []datadir.Member, led func() bool, log *slog.Logger) {
	for wait := waitingAfter; ; wait = waitingEvery {
		if sleep.For(ctx, wait) != nil || led() {
			return
		}
		if i := slices.IndexFunc(members, func(m datadir.Member) bool { return m.ID == self }); i >= 0 && members[i].Raft != at {
			log.Warn("no leader yet: the other nodes know this one at another address. Use that address, or let the node join the cluster instead of bootstrapping it. If this directory is a copy, delete it: its original may be running",
				"known", members[i].Raft, "now", at)
		}
		if silent := unreachable(ctx, self, members); len(silent) > 0 && ctx.Err() == nil {
			log.Warn("no leader yet: a majority of the members must run, and these cannot be reached", "members", strings.Join(silent, ", "))
		}
	}
}

// unreachable returns the other members that accept no connection.
func unreachable(ctx context.Context, self string, members []datadir.Member) []string {
	silent := make([]string, len(members))
	var dials sync.WaitGroup
	for i, m := range members {
		if m.ID == self {
			continue
		}
		dials.Go(func() {
			conn, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", m.Raft)
			if err != nil {
				silent[i] = fmt.Sprintf("%s (%s)", m.ID, m.Raft)
				return
			}
			conn.Close()
		})
	}
	dials.Wait()
	return slices.DeleteFunc(silent, func(s string) bool { return s == "" })
}
