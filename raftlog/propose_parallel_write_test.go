package raftlog

import (
	"fmt"
	"testing"
	"time"
)

// A follower can acknowledge an entry that the leader still writes. If it then loses its log, its repair must include
// this entry.
func TestLogEndIncludesEntriesThatWereSent(t *testing.T) {
	t.Parallel()
	withFaultyLogs(t, func(t *testing.T, c *cluster, logs [3]*faultyLog) {
		leader := c.nodes[c.leader()].Node
		logs[0].hanging.Store(true)
		time.AfterFunc(200*time.Millisecond, func() { close(logs[0].hang) })
		go leader.Propose(t.Context(), appendOf("r", `1`))
		time.Sleep(50 * time.Millisecond)
		acknowledged := c.nodes[c.follower()].raft.LastIndex()
		if own := leader.raft.LastIndex(); own >= acknowledged {
			t.Errorf("the leader is at %d, and the follower at %d", own, acknowledged)
		}
		var end LogEndReply
		if err := (&service{leader}).LogEnd(&Empty{}, &end); err != nil || end.Index < acknowledged {
			t.Errorf("the log ends at %d, before %d: %v", end.Index, acknowledged, err)
		}
	})
}

// The leader's write fails while both followers still write the entry. The one that has it first takes over.
func TestNextLeaderHasTheFailedEntry(t *testing.T) {
	t.Parallel()
	for _, fast := range []int{1, 2} {
		t.Run(fmt.Sprint(fast), func(t *testing.T) {
			withFaultyLogs(t, func(t *testing.T, c *cluster, logs [3]*faultyLog) {
				l := c.leader()
				logs[0].failing.Store(true)
				for i, node := range []int{0, fast, 3 - fast} {
					logs[node].hanging.Store(true)
					time.AfterFunc(time.Duration(i+1)*20*time.Millisecond, func() { close(logs[node].hang) })
				}
				go c.nodes[l].Propose(t.Context(), appendOf("r", `1`))
				time.Sleep(200 * time.Millisecond) // much less than an election timeout
				if next := c.nodes[(l+fast)%3]; !next.leaderTransfer.leads() {
					t.Errorf("%s is %s", next.id, next.raft.State())
				}
			})
		})
	}
}
