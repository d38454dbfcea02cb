// Package lasting checks that users are served while a fault lasts.
//
// [Users] write, claim and read with clients that know all nodes. The tests of this package give one node a fault that stays,
// in virtual time. Package faults does the same with real processes.
//
// The leader or a follower stays sick for a minute or more. In virtual time, it is down, is cut off in one or both
// directions, loses large packets, or needs 500 ms for each sync of its log. Or its name leads to another node. As a real
// process, it is paused, has a blocked log, or loses packets. A writer, a host and each kind of live reader begin at that node,
// and these laws hold:
//
//   - Writes and claims go on within 35 s, and no reader is more than 35 s behind.
//   - The host keeps its runs, and repeats no step.
//   - No node exports its state, and the leader's log stays short. Only the tests in virtual time check this.
//   - When the fault ends, all nodes agree without an operator.
//
// If nodes swap their addresses for good, the users must be served as soon as the names have followed.
//
// In one more fault, only the host is cut off, in virtual time. Its leases expire, and its claims overtake its renewals. It
// must keep its runs and the results of its steps.
package lasting
