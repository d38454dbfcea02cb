package damage

import (
	"errors"
	"syscall"

	"github.com/runlog/runlog/fsm/stored"
)

// Part is a part of a node's data that the node can get from other nodes.
type Part string

// The parts. The values are persisted.
const (
	None  Part = ""
	State Part = "state" // the state, and the snapshots, which say what it must include
	Log   Part = "log"   // the log, and also the state, because it must not end before the log begins
)

// An error about damage wraps one of these. [Condemn], which marks a part as damaged, then knows which one is unusable.
var (
	// ErrLog means that the log cannot be read, or ends before entries that this node has acknowledged.
	ErrLog = errors.New("the log is damaged")
	// ErrState means that the state is not the one that this node had, or that the snapshot is damaged which says what
	// the state must include.
	ErrState = errors.New("the state is lost or damaged")
	// ErrDiverged means that this node's state differs from a majority's at the same entry. It must not be used. The
	// log may be healthy. The state must be replaced by another node's.
	ErrDiverged = errors.New("this node's state differs from the majority's")
	// ErrVote means that a node no longer knows its term or its vote. It may already have voted in the term in which
	// it would vote next. So it can only leave the cluster.
	ErrVote = errors.New("the node's term and vote are lost or damaged, and a node that votes twice can lose acknowledged events. If the cluster has other members, remove it from the cluster (runlog cluster remove), then start it on an empty directory with --join")
)

// partOf returns which part of a node's data an error makes unusable. If you add a kind of damage here, it is
// repaired like the others.
func partOf(err error) Part {
	switch {
	case errors.Is(err, ErrVote):
		return None // no other node knows this node's vote
	case errors.Is(err, ErrLog):
		return Log
	case errors.Is(err, stored.ErrDamaged), errors.Is(err, ErrState), errors.Is(err, ErrDiverged):
		return State
	}
	return None
}

// OfMachine reports whether an error says that the machine has too little of something, such as disk space, memory,
// open files or permissions. If a read or write failed for such a reason, the data are not damaged.
func OfMachine(err error) bool {
	var errno syscall.Errno
	// An I/O error (EIO) and a missing file (ENOENT) are the exceptions: they can mean that data are lost.
	return errors.As(err, &errno) && errno != syscall.EIO && errno != syscall.ENOENT
}
