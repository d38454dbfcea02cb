// Package logstore stores Raft's data on one disk: the log ([Log]), and the node's term and vote ([Votes]).
//
// Raft expects that stored data are unchanged after a crash. The stores below, raft-wal and bbolt, notice neither a
// changed bit nor a missing end of the log. This package does, and returns an error that wraps [damage.ErrLog] or
// [damage.ErrVote]. Other errors do not mean that the data are damaged. This package does not repair a log: another node
// must help. It replaces a damaged copy of term and vote with the other copy.
//
// Files in the given directory:
//
//	vote.1, vote.2    term and vote
//	wal/              the log in raft-wal, or
//	log.db            the log in bbolt
//	log.db.next       its copy, while the log is renewed
//	log-mark          the last index written to the log
//
// The caller must not open a directory twice at the same time.
package logstore
