package command

import "github.com/runlog/runlog/event"

// The levels. A "kind" is the number of a type of command ([Kind]), and a new kind gets a new level.
// docs/reference/compatibility.md says which versions work together. [event.LevelCurrent] is the last of them.
const (
	// LevelRuns has runs, leases, cancels and locks.
	LevelRuns event.Level = 1
	// LevelMembers adds the roster, and the kinds from 20 on.
	LevelMembers event.Level = 2
	// LevelRetention adds the kinds from 60 on: how long ended runs are kept.
	LevelRetention event.Level = 3
	// LevelAgentStreams accepts events as agents really send them: with repeated ids, fields that are null, and large
	// attachments. It adds no kind. Apply uses these rules only when the roster has reached this level.
	LevelAgentStreams event.Level = 4
	// LevelAccess adds the kinds from 70 on: access keys, and subscriptions that belong to one. From this level on, runs
	// store their earlier holders.
	LevelAccess event.Level = 5
	// LevelSteps hides the content of step records. They are accepted only from this level on.
	LevelSteps event.Level = 6
	// LevelArchive adds the kinds from 80 on: ended runs move to a bucket.
	LevelArchive event.Level = 7
	// LevelClaims adds the kinds from 90 on: runs wait until they are ready, and hosts claim them. From this level on, a
	// cancel ends a waiting run at once.
	LevelClaims event.Level = 8
	// LevelRetries adds the kinds from 100 on: retries, the metadata of threads, and who has created a run. From this level
	// on, an interrupt can expire, or require the permission write for its decision.
	LevelRetries event.Level = 9
	// LevelEndings adds the kinds from 120 on: timeouts, deferred children, and names that belong to a tenant. From this level
	// on, a cancel reaches all descendants of a run, and retention keeps what an interrupt or a caller still needs.
	LevelEndings event.Level = 10
	// LevelJobs adds the kinds from 140 on: priorities, runs that keep waiting, the settings of agents, and schedules. From this
	// level on, a run that is lost before any host has got it says so in its terminal event.
	LevelJobs event.Level = 11
	// LevelChanges adds the kinds from 170 on: conditions, forgotten ids, and cancels of interrupts. From this level on,
	// the changes of runs include deletions, purges and patches.
	LevelChanges event.Level = 12
	// LevelLifetimes adds the kinds from 200 on: writes that only create. From this level on:
	//
	//   - An [event.Era] has a time. So the epochs, wakes and ETags after a restore differ from those that the restore has lost.
	//   - If a later interrupt replaces that of a child run, the parent's call of this child goes on or ends.
	//   - An interrupt can expect an approval.
	//   - A run can exceed the concurrency of its agent, so that it can free its slot in a limit.
	LevelLifetimes event.Level = 13
	// LevelConversations adds the [event.Review] of decisions, and the kind 210, a [CompressedAppend]. From this level on:
	//
	//   - An open run cannot replace a tool call that is approved.
	//   - For new runs, files and reasoning count in the size of prompts and summaries.
	//   - An interrupt that an edit has cancelled does not open again.
	LevelConversations event.Level = 14
	// LevelIdleRuns is about runs that have done nothing: they block no approval, and a forced retry can pass over them. It adds
	// no kind.
	LevelIdleRuns event.Level = 15
	// LevelSnapshotOrder gives the hosts of runs that begin at this level their messages in the order of a MESSAGES_SNAPSHOT.
	// It adds no kind.
	LevelSnapshotOrder event.Level = 16
	// LevelCancelCauses is about steps that were cancelled because of a failure. When a new retry undoes that failure, it also
	// undoes these cancels: see [retries.Note.ByCancel].
	LevelCancelCauses = LevelSnapshotOrder
	// LevelCallAgent keeps a credential without write from giving a child's call to another agent, by cancelling the
	// interrupts of both in one run. It adds no kind.
	LevelCallAgent event.Level = 17
	// LevelOutcomes changes what the hosts of runs that begin at this level get. A call that takes the id of an earlier run's open
	// call for another tool gets its own id, and a prompt says which calls wait for a decision. It adds no kind.
	LevelOutcomes event.Level = 18
	// LevelSafeDefaults adds [KindCreateTaggedRun], and newer rules for approvals and resumed runs. The hosts of runs that begin at
	// this level get a transcript that pairs reused ids of calls by newer rules.
	LevelSafeDefaults event.Level = 19
	// LevelNoGuesses says that all nodes are newer than the release 5235bda66. The packages of this version need it.
	LevelNoGuesses event.Level = 20
)
