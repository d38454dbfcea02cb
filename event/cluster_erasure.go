package event

// Erasure says where the content of deleted runs and streams can still be. It is the response of /v1/cluster/erasure.
type Erasure struct {
	// Index is a log index. The response is about everything that was deleted up to this entry.
	Index uint64 `json:"index"`
	// Nodes has one element for each member of the cluster.
	Nodes []NodeErasure `json:"nodes"`
	// Archive is nil if the cluster has never used an archive.
	Archive *ArchiveErasure `json:"archive"`
	// Forks are streams that begin with the events of a deleted run. They keep these events, on the nodes and in the archive.
	Forks []KeepingFork `json:"forks"`
}

// ErasureState says how far a node or the archive is with an erasure.
type ErasureState string

// The states of an erasure.
const (
	// ErasureDone means that no file or object has the content.
	ErasureDone ErasureState = "done"
	// ErasurePending means that the work begins later.
	ErasurePending ErasureState = "pending"
	// ErasureRunning means that the work was started, and has not failed so far.
	ErasureRunning ErasureState = "running"
	// ErasureFailing means that the last attempt has failed. It is repeated.
	ErasureFailing ErasureState = "failing"
	// ErasureUnreachable means that a node did not respond.
	ErasureUnreachable ErasureState = "unreachable"
	// ErasureBlocked means that an operator must act first.
	ErasureBlocked ErasureState = "blocked"
)

// ErasureProgress is the state of an erasure on one node, or in the archive.
type ErasureProgress struct {
	State ErasureState `json:"state"`
	// Detail names the present step, or the cause of a problem. It is for people.
	Detail string `json:"detail,omitempty"`
}

// NodeErasure is the state of an erasure on a node.
type NodeErasure struct {
	ID string `json:"id"`
	ErasureProgress
}

// ArchiveErasure is the state of an erasure in the archive.
type ArchiveErasure struct {
	ErasureProgress
	// Warnings are sentences about copies that runlog cannot delete, such as old versions of objects.
	Warnings []string `json:"warnings,omitempty"`
}

// KeepingFork is a fork that reads a deleted run, directly or through other forks.
type KeepingFork struct {
	Stream StreamName `json:"stream"`
	RunID  RunID      `json:"runId"`
}
