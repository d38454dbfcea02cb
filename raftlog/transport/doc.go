// Package transport carries the messages between the nodes of a cluster, over one TCP port for each node: Raft's messages,
// and the connections of the internal RPC.
//
// As with Raft's own transport, a message either arrives or fails. The package does not know who the other nodes are: a
// [Handshake] checks this. It works around faults of hashicorp/raft:
//
//   - Heartbeats change Raft's state only in its main loop ([Heartbeats]).
//   - A pipeline whose responses nobody reads any more ends.
//   - Entries that follow a snapshot are accepted ([Matching]).
//   - A follower that is behind gets long messages ([Filling]).
//
// It also sends new entries while the leader still writes them ([Early]), and can keep a node out of elections ([Abstaining]).
package transport
