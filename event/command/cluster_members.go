package command

import "github.com/runlog/runlog/event"

// This file has what the cluster replicates about itself: its level, its members, and the commands that change them.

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
	Level   event.Level
	Members []ClusterMember // in order of ID
	Eras    []event.Era     // one for each restore, the oldest first
	// Refounded says that the cluster was just created from a restored state ([Refound]), so the next leader begins an era.
	Refounded bool
	// UpgradedAt is when the cluster has reached LevelLifetimes. It stays zero if the cluster came directly from a level below
	// LevelSteps, because it then has no older step records.
	UpgradedAt event.Time
	// ConversationsAt is the same for LevelConversations.
	ConversationsAt event.Time
	// SnapshotOrderAt is the same for LevelSnapshotOrder.
	SnapshotOrderAt event.Time
	// OutcomesAt is the same for LevelOutcomes.
	OutcomesAt event.Time
	// SafeDefaultsAt is the same for LevelSafeDefaults.
	SafeDefaultsAt event.Time
}

// HadLifetimes reports whether the cluster had [LevelLifetimes] at a time of its log.
func (r *Roster) HadLifetimes(at event.Time) bool {
	return r.Level >= LevelLifetimes && at > r.UpgradedAt
}

// HadConversations reports whether the cluster had [LevelConversations] at a time of its log.
func (r *Roster) HadConversations(at event.Time) bool {
	return r.Level >= LevelConversations && at > r.ConversationsAt
}

// HadSnapshotOrder reports whether the cluster had [LevelSnapshotOrder] at a time of its log.
func (r *Roster) HadSnapshotOrder(at event.Time) bool {
	return r.Level >= LevelSnapshotOrder && at > r.SnapshotOrderAt
}

// HadOutcomes reports whether the cluster had [LevelOutcomes] at a time of its log.
func (r *Roster) HadOutcomes(at event.Time) bool {
	return r.Level >= LevelOutcomes && at > r.OutcomesAt
}

// HadSafeDefaults reports whether the cluster had [LevelSafeDefaults] at a time of its log.
func (r *Roster) HadSafeDefaults(at event.Time) bool {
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

// LeaderStart is the first command of a new leader. Entry.Time is set to the new leader's clock only here. If the
// cluster has no id yet, LeaderStart also gives it one.
type LeaderStart struct {
	Term      uint64
	ClusterID string
}

// SetMember adds a node to the roster, or replaces its entry.
type SetMember struct{ ClusterMember }

// DropMember removes a node from the roster. It is no error if the node is not there.
type DropMember struct{ ID string }

// RaiseLevel sets the level, unless the current one is higher.
type RaiseLevel struct{ Level event.Level }

// Refound creates a new cluster from a restored state: it sets a new id and an empty roster. It is used when a cluster continues
// with the state of one node, so that the two clusters cannot be confused. From [LevelChanges] on, its first leader then begins
// an [event.Era].
type Refound struct{ ClusterID string }

// Kind returns the command's number.
func (LeaderStart) Kind() Kind { return KindLeaderStart }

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

// Era returns the present era.
func (r *Roster) Era() event.Era {
	if len(r.Eras) == 0 {
		return event.Era{}
	}
	return r.Eras[len(r.Eras)-1]
}

// EraAt returns the number of the era that an entry of the Raft log belongs to.
func (r *Roster) EraAt(index uint64) (number uint64) {
	for _, era := range r.Eras {
		if era.Index <= index {
			number = era.Number
		}
	}
	return number
}
