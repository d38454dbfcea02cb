// Package rules decides how each command changes the state. Its only exported function is [Apply], and only package fsm calls it.
//
// # What it may touch
//
// The rules read the entry and the state. They change the active overlay, and the data that is always in memory. They wake
// nobody: the [Outcome] says who must be woken.
//
// The same entries must give the same state on every node. So the rules use no clock, random numbers, environment, map order
// or bucket, and no cache changes a decision. A rule can change only with a new level, because old entries are replayed.
//
// # Files
//
// entry.go applies an entry in a transaction (transaction*.go), and commands.go finds the rule for each command. A rule is a
// plain function that takes the transaction. The prefix of a file names its layer:
//
//	run_      the engine: appends, events, producers, leases, threads, deletion
//	job_      the scheduler: which run gets a host, and when
//	stream_   Durable Streams and subscriptions
//	cluster_  members, levels, keys, locks, the archive
//
// # Where a run meets the scheduler
//
// Both change the same runs in one transaction, so they are one package. The engine calls the scheduler above all here:
//
//   - Creation: createNewRun checks the thread's queue and the caller (checkQueue, checkCall). In startNewRun, planRun
//     decides what the run waits for.
//   - Lease: grantLease checks whether the run may have a host (checkReady, checkPause, checkConcurrency). holdRun starts
//     its timeout, and leaveHost passes its slot on.
//   - Append: applyAppend refuses a run that waits (checkWaiting), and takes messages from its inbox (takeInbox).
//   - Cancel: requestStop passes a cancel or a timeout on to the children (cancelChildren).
//   - End: handleRunEnd starts deferred children, passes on the run's slot and its thread's turn, and wakes its callers.
//
// Each command ends with reconcileCalls, which checks the calls that it has changed.
package rules
