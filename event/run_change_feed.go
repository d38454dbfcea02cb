package event

// ChangeKind is what happened to a run, in the stream of changes.
type ChangeKind string

// The kinds of changes. The renewal of a lease is not one of them.
const (
	ChangeCreated         ChangeKind = "created"
	ChangeReady           ChangeKind = "ready" // it waits only for a host now
	ChangeAcquired        ChangeKind = "acquired"
	ChangeLapsed          ChangeKind = "lapsed" // its lease has expired
	ChangeReleased        ChangeKind = "released"
	ChangeSleeping        ChangeKind = "sleeping" // its host has released it until a time, a message or the end of a call
	ChangeCancelRequested ChangeKind = "cancelRequested"
	ChangeWaiting         ChangeKind = "waiting" // ended with an interrupt
	ChangeEnded           ChangeKind = "ended"   // ended otherwise
)

// The edits: changes of what is stored, which say nothing about the work on a run. They have no status, and begin with
// [command.LevelChanges].
const (
	ChangeDeleted       ChangeKind = "deleted"
	ChangePurged        ChangeKind = "purged"        // by retention
	ChangeUpdated       ChangeKind = "updated"       // it has other metadata, or is kept for another time
	ChangeThreadUpdated ChangeKind = "threadUpdated" // it is the newest run of a thread that has other metadata
)

// IsEdit reports whether the kind is a deletion, a purge or a patch.
func (k ChangeKind) IsEdit() bool {
	return k == ChangeDeleted || k == ChangePurged || k == ChangeUpdated || k == ChangeThreadUpdated
}

// Change is one message of the stream of changes: the run directly after the change. Its JSON is part of the API.
type Change struct {
	Change   ChangeKind `json:"change"`
	RunID    RunID      `json:"runId"`
	ThreadID ThreadID   `json:"threadId"`
	Status   Status     `json:"status,omitempty"`
	Epoch    Epoch      `json:"epoch"`
	Holder   HolderID   `json:"holder,omitempty"`
	Tail     Offset     `json:"tail"`
	Time     Time       `json:"time"` // log time
}
