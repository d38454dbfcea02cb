//go:build e2e

package raftlog

import (
	"testing"
	"time"

	"github.com/runlog/runlog/internal/test/tier"
)

// The leader stops keeping entries by itself, also if nothing is written any more.
func TestLogIsKeptOnlyWhileItHelps(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	for when, change := range map[string]func(*catchingUp){
		"after the follower is lost":      func(u *catchingUp) { u.fabric.Isolate(u.nodes[u.follower].server().Address) },
		"when the follower's disk is low": func(u *catchingUp) { u.low[u.nodes[u.follower].id].Store(true) },
		"when its own disk is low": func(u *catchingUp) {
			for _, n := range u.nodes { // the other voter, too: the leader would give leadership to it
				u.low[n.id].Store(n != u.nodes[u.follower])
			}
		},
	} {
		t.Run(when, func(t *testing.T) {
			whileCatchingUp(t, func(u *catchingUp) {
				change(u)
				time.Sleep(lostAfter + 3*trimEvery)
				if u.nodes[u.follower].fake.Applied() > minTrailing {
					t.Fatal("the follower has installed the snapshot too early for this test")
				}
				u.wantShortLog(when)
			})
		})
	}
}
