// Package fsm is the replicated state machine. It applies committed Raft entries in memory, writes the changes to
// Badger later, wakes tails, and answers reads.
//
// # How state is kept
//
// The state has three layers: Badger, the frozen overlay above it, and the active overlay at the top. Apply changes
// only the active overlay. A cut freezes it, always between two entries. The flusher then writes the frozen overlay to
// Badger, together with the applied index of exactly this part of the log. This is one transaction; for larger changes
// see stored/large_flush.go. The overlay is dropped only after the commit. Every read looks first at the active
// overlay, then at the frozen one, then at a Badger transaction that was opened after both. The Raft log is the
// write-ahead log: after a crash Badger is behind, and the entries after its applied index are replayed. Package
// badgerdb contains what is specific to Badger.
//
// # Parts
//
// Raft calls the [Machine]. Its data at one index is the state, which has one lock. The state consists of the layers in
// which everything is looked up, the lookups of runs, threads and streams, and the data that is always in memory. A
// committed entry is applied in a transaction (apply.go, transaction.go). dispatch.go finds the rule for each command.
// The files apply_*.go contain the rules, one file for each family of commands, and tx_*.go contain what several
// families need. The flusher writes the changes to Badger and does upkeep in between. There is a reader for each
// subject: [RunReader], [ThreadReader], [ChangeReader], [StreamReader], [SubscriptionReader], [LeaseReader] and
// [ProjectionReader]. The leader also uses [Deadlines]. A reader takes references to the state at one moment under the
// lock, and then reads without the lock.
//
// # Invariants
//
// Apply is pure: the same entries give the same state and the same state hash on every node, whatever was flushed,
// cached or restored in between. It reads no clock, random source, environment or map order. If stored state cannot be
// read (a wrong checksum, a known run without its record), the node stops. It never answers "not found" in this case.
//
// Readers get step records without their content. The only exceptions are [RunReader.StepRecords],
// [ThreadReader.ThreadStepRecords], [ProjectionReader.EarlierSteps] and [RunReader.WholeRecords].
package fsm
