package testcluster

import (
	"slices"

	"github.com/runlog/runlog/internal/test/await"
)

// RequireSameState compares the nodes at one index. All of them must run. The cluster writes entries of its own after an
// election or a restart, so the comparison is repeated if an entry arrives meanwhile.
func (c *Cluster) RequireSameState() {
	c.t.Helper()
	type sums struct{ before, index, hash, digest uint64 }
	all := await.Value(c.t, "all nodes are at one index", func() []sums {
		c.Settle()
		all := make([]sums, len(c.nodes))
		for i := range all {
			s := c.Node(i).State
			all[i].before = s.Applied()
			digest, err := s.Digest(c.t.Context())
			if err != nil {
				c.t.Fatal(err)
			}
			all[i].index, all[i].hash = s.StateHash()
			all[i].digest = digest
		}
		return all
	}, func(all []sums) bool {
		return !slices.ContainsFunc(all, func(s sums) bool { return s.before != all[0].index || s.index != all[0].index })
	})
	if slices.ContainsFunc(all, func(s sums) bool { return s != all[0] }) {
		c.t.Errorf("the nodes differ: %x", all)
	}
}
