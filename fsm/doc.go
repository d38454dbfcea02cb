// Package fsm is the replicated state machine. It applies committed Raft entries in memory, writes the changes to
// Badger later, wakes tails, and serves reads.
//
// # Parts
//
// Raft calls the [Machine]. This package opens it, flushes it, and makes snapshots and backups. The packages in
// fsm/internal do the rest:
//
//   - state holds the data at one index, in layers and under one lock.
//   - rules decides how a command changes the state. No other package does.
//   - read has a reader for each subject, such as [RunReader] and [ThreadReader], and the leader's [Deadlines].
//   - project has the [ProjectionReader], the [RetryReader] and the [PrivateListReader].
//   - search has the [Finder].
//
// A machine embeds all readers, so it has their methods. Their documentation is in those packages:
//
//	go doc github.com/runlog/runlog/fsm/internal/read RunReader
//
// # How state is kept
//
// Apply changes only an overlay in memory. A cut freezes it, always between two entries. The flusher then writes the
// frozen overlay to Badger, together with the applied index of exactly this part of the log. This is one transaction;
// for larger changes see stored/large_flush.go. The flusher does maintenance in between. The Raft log is the write-ahead
// log: after a crash Badger is behind, and the entries after its applied index are replayed. Package badgerdb contains
// what is specific to Badger.
//
// # Invariants
//
// Apply is pure: the same entries give the same state and the same state hash on every node, whatever was flushed,
// cached or restored in between. It reads no clock, random source, environment or map order. If stored state cannot be
// read (a wrong checksum, a known run without its record), the node stops. It never returns "not found" in this case.
//
// Readers get step records without their content. The only exceptions are [read.RunReader.StepRecords],
// [read.ThreadReader.ThreadStepRecords], [project.ProjectionReader.EarlierSteps], [project.PrivateListReader.PrivateList] and
// [read.RunReader.WholeRecords].
package fsm
