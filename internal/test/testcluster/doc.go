// Package testcluster runs three complete nodes in the process of a test. They have real files, and pipes instead of
// sockets. So they can run in a testing/synctest bubble, where timeouts cost no real time:
//
//	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
//		c.Must(201, c.Follower(), "POST", "/v1/runs", `{"runId":"r"}`)
//		c.Settle() // now every node has the run
//		c.Restart(c.Leader())
//	})
package testcluster
