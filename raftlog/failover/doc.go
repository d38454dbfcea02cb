// Package failover replaces a leader in the cases that Raft's timeout handles late or never.
//
// [Watch] starts an election at once when the leader's process has ended. [Contact] notices that a follower cannot reach
// a leader that still sends its log, and [Succession] replaces that leader if a majority cannot, or gets no log. Both only
// decide when an election begins. docs/adr/0065-replacing-a-dead-leader.md has the argument.
package failover
