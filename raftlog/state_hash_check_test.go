package raftlog

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

func TestAgree(t *testing.T) {
	const silent = 0
	for _, c := range []struct {
		name      string
		hashes    []uint64 // of n1 (this node), n2 and so on; silent: no response
		voters    int
		want      hashStatus
		confirmed bool
		differ    string
	}{
		{"all the same", []uint64{1, 1, 1}, 3, stateConfirmed, true, "[]"},
		{"one is silent", []uint64{1, 1, silent}, 3, stateConfirmed, true, "[]"},
		{"alone", []uint64{1, silent, silent}, 3, stateUnknown, false, "[]"},
		{"another is odd", []uint64{1, 1, 2}, 3, stateDisputed, true, "[n3]"},
		{"this one is odd", []uint64{1, 2, 2}, 3, stateDiverged, false, "[n2 n3]"},
		{"one against one", []uint64{1, 2, silent}, 3, stateDisputed, false, "[n2]"},
		{"each has its own: stopping all would help nobody", []uint64{1, 2, 3}, 3, stateDisputed, false, "[n2 n3]"},
		{"one node", []uint64{1}, 1, stateConfirmed, true, "[]"},
		{"two nodes cannot outvote each other", []uint64{1, 2}, 2, stateDisputed, false, "[n2]"},
		{"two of five are no majority", []uint64{1, 2, 2, silent, silent}, 5, stateDisputed, false, "[n2 n3]"},
		{"three of five are", []uint64{1, 2, 2, 2, 1}, 5, stateDiverged, false, "[n2 n3 n4]"},
		{"those without a vote have no say", []uint64{1, 1, silent, 2, 2}, 3, stateDisputed, true, "[n4 n5]"},
	} {
		members := make([]raft.Server, len(c.hashes))
		hashes := map[string]uint64{}
		for i, h := range c.hashes {
			members[i].ID = raft.ServerID(fmt.Sprintf("n%d", i+1))
			if i >= c.voters {
				members[i].Suffrage = raft.Nonvoter
			}
			if h != silent {
				hashes[string(members[i].ID)] = h
			}
		}
		a := compareHashes(7, 1, hashes, members)
		if a.status != c.want || a.confirmed != c.confirmed || fmt.Sprint(a.differ) != c.differ {
			t.Errorf("%s: verdict %d, backed %t, differ %v", c.name, a.status, a.confirmed, a.differ)
		}
	}
}
