// Package raftlog runs one node of runlog's Raft group (Ongaro & Ousterhout, "In Search of an Understandable Consensus
// Algorithm", 2014), with hashicorp/raft.
//
// It sends commands to the leader, makes them durable on a majority of the nodes, and returns the results of the state
// machine. Commands that wait at the same time become one log entry (group commit). A caller gets one of three outcomes:
//
//   - The command was applied or refused: a [command.Result].
//   - Certainly nothing was written: [ErrUnavailable], [ErrOverloaded], [ErrNoSpace], [ErrUpgrading], [ErrClosed].
//   - Unknown: [ErrOutcomeUnknown].
//
// # Where to begin
//
// Begin with node.go. A [Node] consists of parts, each with only the fields that it needs, and node_wiring.go connects them.
// Then follow a command:
//
//  1. [Node.Propose] encodes it and puts it into the queue (propose.go, propose_queue.go).
//  2. The committer takes everything in the queue as one group (propose_group_commit.go). On the leader, it checks the group
//     (propose_group_check.go) and gives it to raft.Apply (propose_group_entry.go). On other nodes, it sends the group to the
//     leader over the internal RPC (propose_forward.go).
//  3. The results of the group wake its callers.
//
// If a group was certainly not appended, its callers wait for the next leader and try again (propose.go). After an unknown
// outcome, only commands that cannot take effect twice are retried (propose_retry.go).
//
// # Files
//
// The prefix of a file names its subject:
//
//	node_     opening and closing, configuration, status, readiness, metrics, fail-stop
//	propose_  writes: admission, group commit, forwarding, retries
//	read_     linearizable reads (ReadIndex), the quorum check, stale nodes
//	leader_   who leads, this node's leader terms, leadership transfer, expiry of streams and runs
//	lease_    renewals, and the leader's loop that expires leases (with package lease)
//	claim_    the requests of hosts for ready runs
//	member_   bootstrap, membership changes, autopilot, split brain, old copies
//	peer_     the internal RPC, the identity of other nodes, snapshots for them
//	state_    the state machine as Raft sees it, the comparison of state hashes, contradicted entries, past terms
//	disk_     log compaction, free space, scrub, erasure of deleted content
//	clock_    the log's time
//
// # Failures
//
// The log is the write-ahead log of the state machine. If a store returns an error, hangs or returns damaged data, the
// node stops (package guard). Otherwise a leader with a hanging disk would keep its leadership for ever. A snapshot is
// a marker which says that everything up to an index is in the state on disk. The state is exported only when a
// follower needs it (package snapshot).
//
// Raft knows no cluster id. So nodes check each other's identity on each connection (peer_identity.go, peer_handshake.go).
// Empty nodes create no second cluster (member_bootstrap.go). A single node takes no writes while its bootstrap list names
// another cluster (member_split_brain.go).
//
// Damage is recorded on disk (package damage). The next start replaces the damaged part with another node's, before Raft
// starts (package repair).
//
// # Packages
//
// The packages below this one need no running node. Each imports only those before it:
//
//	telemetry            logs and metrics of hashicorp's libraries
//	transport, peer      one TCP port for Raft and the internal RPC; the calls between nodes
//	failover             an election as soon as the leader's process has ended
//	damage, datadir      which data must not be used again; the owner of a data directory
//	logstore, guard      log, term and vote on one disk; stopping the node when the disk fails
//	trimming, applied    which entries the log loses, and when; reading the entries for the continuous backup
//	snapshot, startup    Raft's snapshot store; how to continue with the data on disk
//	offline, repair      work on a stopped node; help from other nodes for a damaged one
//
// docs/internals/storage.md describes the data directory.
package raftlog
