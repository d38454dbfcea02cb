// Package command defines what the nodes of a cluster exchange and replicate: the commands that travel through Raft, the
// entries that carry them, their results, the binary encoding of all three, and the levels of the rules. It also has the
// state from which the leader decides on its own commands, such as the [Roster] and the [Dispatch] of a run.
//
// Programs need none of this, and the client does not import it. Package fsm/internal/rules applies the commands. So nothing
// here reads a clock, a random source or the environment.
//
// # Where to begin
//
// Read command.go (a [Command], an [Entry] and a [Result]), run.go (the basic commands) and kinds.go (the table of all
// commands), in this order. log_entry.go and codec.go have the layout of an entry and of a command. level.go says what each
// level adds.
//
// # Files
//
// The prefix of a file names its subject. The other files are about all commands, such as cost.go and safe_to_retry.go.
//
//	run         runs: creation, appends, retention, forgotten ids
//	thread      the metadata and the deletion of threads
//	lease       leases, cancels and locks
//	interrupt_  the cancel of interrupts
//	job_        the scheduler: claims, slots, waits, timeouts, schedules, crash loops
//	stream      Durable Streams and subscriptions
//	access      access keys as the cluster stores them, and grants
//	archive     packs, and the setting of the archive
//	cluster_    members and the clock
//
// Within a group, the suffix _codec marks the binary encoding.
//
// A verdict is a command that the leader proposes when a time is over. Apply checks it again.
package command
