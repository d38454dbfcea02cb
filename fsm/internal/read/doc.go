// Package read serves the reads of runs, threads, streams, leases and the archive. There is a reader for each subject,
// such as [RunReader]. [Deadlines] finds what is overdue, and returns commands that the leader can propose.
//
// # What it may touch
//
// A reader never changes replicated data. It takes references to the state under the shared lock, and then reads Badger and
// the archive without the lock. It may read this node's clock, fill caches, and give local tasks to the flusher. Only the
// searches for due streams and schedules take the lock exclusively, to record when they must check again.
//
// Package fsm has aliases for the readers, so their exported methods are public. [ListRuns], [ThreadSnapshot] and the
// prefetches are for the packages project and search.
package read
