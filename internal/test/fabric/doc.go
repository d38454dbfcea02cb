// Package fabric connects Raft nodes in one process, with the transport of production over connections in memory. So a
// cluster can run in a testing/synctest bubble, where an hour takes a second. The links between nodes can be cut.
package fabric
