package event

// This file has what the cluster replicates about itself: its level, its members, and the commands that change them.

// Level is a version of the rules by which a build can apply commands. The leader proposes a command only when all
// members have reached the command's level. So the nodes of a cluster can be upgraded one by one. Levels are persisted
// and only increase.
type Level uint64

// The levels. A "kind" is the number of a type of command ([Kind]), and a new kind gets a new level. The table in
// docs/reference/compatibility.md links each feature to its description.
const (
	// LevelRuns has runs, leases, cancels and locks.
	LevelRuns Level = 1
	// LevelMembers adds the roster, and the kinds from 20 on.
	LevelMembers Level = 2
	// LevelRetention adds the kinds from 60 on: how long ended runs are kept.
	LevelRetention Level = 3
	// LevelAgentStreams accepts events as agents really send them: with repeated ids, fields that are null, and large
	// attachments. It adds no kind. Apply uses these rules only when the roster has reached this level.
	LevelAgentStreams Level = 4
	// LevelAccess adds the kinds from 70 on: access keys, and subscriptions that belong to one. From this level on, runs
	// store their earlier holders.
	LevelAccess Level = 5
	// LevelSteps hides the content of step records. They are accepted only from this level on.
	LevelSteps Level = 6
	// LevelArchive adds the kinds from 80 on: ended runs move to a bucket.
	LevelArchive Level = 7
	// LevelClaims adds the kinds from 90 on: runs wait until they are ready, and hosts claim them. From this level on, a
	// cancel ends a waiting run at once.
	LevelClaims Level = 8
	// LevelRetries adds the kinds from 100 on: retries, the metadata of threads, and who has created a run. From this level
	// on, an interrupt can expire, or require the permission write for its decision.
	LevelRetries Level = 9
	// LevelEndings adds the kinds from 120 on: timeouts, deferred children, and names that belong to a tenant. From this level
	// on, a cancel reaches all descendants of a run, and retention keeps what an interrupt or a caller still needs.
	LevelEndings Level = 10
	// LevelJobs adds the kinds from 140 on: priorities, runs that keep waiting, the settings of agents, and schedules. From this
	// level on, a run that is lost before any host has got it says so in its terminal event.
	LevelJobs Level = 11
	// LevelChanges adds the kinds from 170 on: conditions, forgotten ids, and cancels of interrupts. From this level on,
	// the changes of runs include deletions, purges and patches.
	LevelChanges Level = 12
	// LevelLifetimes adds the kinds from 200 on: writes that only create. From this level on:
	//
	//   - An [Era] has a time. So the epochs, wakes and ETags after a restore differ from those that the restore has lost.
	//   - If a later interrupt replaces that of a child run, the parent's call of this child goes on or ends.
	//   - An interrupt can expect an approval.
	//   - A run can exceed the concurrency of its agent, so that it can free its slot in a limit.
	LevelLifetimes Level = 13
	// LevelConversations adds the [Review] of decisions, and the kind 210, a [CompressedAppend]. From this level on:
	//
	//   - An open run cannot replace a tool call that is approved.
	//   - For new runs, files and reasoning count in the size of prompts and summaries.
	//   - An interrupt that an edit has cancelled does not open again.
	LevelConversations Level = 14
	// LevelIdleRuns is about runs that have done nothing: they block no approval, and a forced retry can pass over them. It adds
	// no kind.
	LevelIdleRuns Level = 15
	// LevelSnapshotOrder gives the hosts of runs that begin at this level their messages in the order of a MESSAGES_SNAPSHOT.
	// It adds no kind.
	LevelSnapshotOrder Level = 16
	// LevelCancelCauses is about steps that were cancelled because of a failure. When a new retry undoes that failure, it also
	// undoes these cancels: see [RetryNote.ByCancel].
	LevelCancelCauses = LevelSnapshotOrder
	// LevelCallAgent keeps a credential without write from giving a child's call to another agent, by cancelling the
	// interrupts of both in one run. It adds no kind.
	LevelCallAgent Level = 17
	// LevelOutcomes changes what the hosts of runs that begin at this level get. A call that takes the id of an earlier run's open
	// call for another tool gets its own id, and a prompt says which calls wait for a decision. It adds no kind.
	LevelOutcomes Level = 18
	// LevelSafeDefaults says that all nodes are newer than the release 913d52ed. The packages of this version need it. The
	// hosts of runs that begin at this level get a transcript that pairs reused ids of calls by newer rules. It adds
	// [KindCreateTaggedRun], and newer rules for approvals and resumed runs.
	LevelSafeDefaults Level = 19

	// LevelFloor is the level of the last release. Peers and packages must support it, and a node serves requests only from this
	// level on. So only Apply and the readers of stored data meet lower levels.
	LevelFloor = LevelOutcomes
	// LevelCurrent is the highest level that this build can apply.
	LevelCurrent = LevelSafeDefaults
)

// ClusterMember is what the cluster stores about one node, in addition to its Raft configuration.
type ClusterMember struct {
	ID string
	// DirID identifies the node's data directory. A node with the same node id and another directory has lost the
	// entries that it acknowledged and the votes that it gave.
	DirID string
	HTTP  string // host:port of the HTTP API
	// Voter says that the node will become a voter when it has caught up.
	Voter bool
}

// Roster is the replicated data about the cluster itself. A value is never changed, so it can be kept and read
// anywhere.
type Roster struct {
	// Level is the highest level that all members can apply. 0 means LevelRuns.
	Level   Level
	Members []ClusterMember // in order of ID
	Eras    []Era           // one for each restore, the oldest first
	// Refounded says that the cluster was just created from a restored state ([Refound]), so the next leader begins an era.
	Refounded bool
	// UpgradedAt is when the cluster has reached LevelLifetimes. It stays zero if the cluster came directly from a level below
	// LevelSteps, because it then has no older step records.
	UpgradedAt Time
	// ConversationsAt is the same for LevelConversations.
	ConversationsAt Time
	// SnapshotOrderAt is the same for LevelSnapshotOrder.
	SnapshotOrderAt Time
	// OutcomesAt is the same for LevelOutcomes.
	OutcomesAt Time
	// SafeDefaultsAt is the same for LevelSafeDefaults.
	SafeDefaultsAt Time
}

// HadLifetimes reports whether the cluster had [LevelLifetimes] at a time of its log.
func (r *Roster) HadLifetimes(at Time) bool { return r.Level >= LevelLifetimes && at > r.UpgradedAt }

// HadConversations reports whether the cluster had [LevelConversations] at a time of its log.
func (r *Roster) HadConversations(at Time) bool {
	return r.Level >= LevelConversations && at > r.ConversationsAt
}

// HadSnapshotOrder reports whether the cluster had [LevelSnapshotOrder] at a time of its log.
func (r *Roster) HadSnapshotOrder(at Time) bool {
	return r.Level >= LevelSnapshotOrder && at > r.SnapshotOrderAt
}

// HadOutcomes reports whether the cluster had [LevelOutcomes] at a time of its log.
func (r *Roster) HadOutcomes(at Time) bool { return r.Level >= LevelOutcomes && at > r.OutcomesAt }

// HadSafeDefaults reports whether the cluster had [LevelSafeDefaults] at a time of its log.
func (r *Roster) HadSafeDefaults(at Time) bool {
	return r.Level >= LevelSafeDefaults && at > r.SafeDefaultsAt
}

// Member returns the member of that id.
func (r *Roster) Member(id string) (ClusterMember, bool) {
	for _, m := range r.Members {
		if m.ID == id {
			return m, true
		}
	}
	return ClusterMember{}, false
}

// SetMember adds a node to the roster, or replaces its entry.
type SetMember struct{ ClusterMember }

// DropMember removes a node from the roster. It is no error if the node is not there.
type DropMember struct{ ID string }

// RaiseLevel sets the level, unless the current one is higher.
type RaiseLevel struct{ Level Level }

// Refound creates a new cluster from a restored state: it sets a new id and an empty roster. It is used when a cluster continues
// with the state of one node, so that the two clusters cannot be confused. From [LevelChanges] on, its first leader then begins
// an [Era].
type Refound struct{ ClusterID string }

// Kind returns the command's number.
func (SetMember) Kind() Kind { return KindSetMember }

// Kind returns the command's number.
func (DropMember) Kind() Kind { return KindDropMember }

// Kind returns the command's number. From LevelSteps on, it is one that older builds do not know. So they stop at this entry,
// and do not go on to show the content of step records.
func (c RaiseLevel) Kind() Kind {
	if c.Level >= LevelSteps {
		return KindRequireLevel
	}
	return KindRaiseLevel
}

// Kind returns the command's number.
func (Refound) Kind() Kind { return KindRefound }
