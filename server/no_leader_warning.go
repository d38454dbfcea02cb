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

	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/datadir"
)

// Warnings that help an operator whose cluster does not form: members that cannot be reached, and a changed address.

// Times of the warnings about a missing leader.
const (
	firstWarningAfter = 5 * time.Second
	warnEvery         = time.Minute
)

// reportOtherAddress warns if the other members know this node at another address than its current one. It can then look
// healthy while it leads, but no other leader reaches it. A node without other members stores its new address itself.
func reportOtherAddress(self, at string, members []datadir.Member, log *slog.Logger) {
	i := slices.IndexFunc(members, func(m datadir.Member) bool { return m.ID == self })
	// An address such as 0.0.0.0:5437 stands for all addresses of the machine, so it cannot be compared.
	if len(members) > 1 && i >= 0 && members[i].Raft != at && !address.Any(at) {
		log.Warn("the other nodes know this one at another address. Use that address, or start the node with --join instead of --bootstrap. "+
			"If this directory is a copy of a running node, stop this process", "known", members[i].Raft, "now", at)
	}
}

// reportNoLeader logs which members cannot be reached while the node knows no leader. For example, the first
// node of a new cluster waits for the others, and the operator should see for which ones.
func reportNoLeader(ctx context.Context, self string, members []datadir.Member, hasLeader func() bool, log *slog.Logger) {
	for wait := firstWarningAfter; ; wait = warnEvery {
		if sleep.For(ctx, wait) != nil || hasLeader() {
			return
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
