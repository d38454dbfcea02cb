package event

import (
	"errors"
	"fmt"
)

// ArchiveSetting says whether the cluster writes to its archive. It is part of the replicated state.
type ArchiveSetting struct {
	// Enabled says that the leader writes to the archive and deletes from it. Archived runs can always be read.
	Enabled bool `json:"enabled"`
	// KeepLocalMs is how long a node keeps its own copy of an archived run, or [KeepLocalForever].
	KeepLocalMs int64 `json:"keepLocalMs"`
}

// Values of [ArchiveSetting.KeepLocalMs].
const (
	KeepLocalForever   int64 = -1
	DefaultKeepLocalMs int64 = 24 * 60 * 60 * 1000
)

// ArchiveChange changes the [ArchiveSetting]. A nil field keeps its value.
type ArchiveChange struct {
	Enabled     *bool  `json:"enabled,omitempty"`
	KeepLocalMs *int64 `json:"keepLocalMs,omitempty"`
	// TakeOver makes this cluster the owner of its folder in the archive again, after another cluster with the same id
	// has written there. It needs Enabled.
	TakeOver bool `json:"takeOver,omitempty"`
}

// With returns the setting after the change.
func (s ArchiveSetting) With(c ArchiveChange) ArchiveSetting {
	if c.Enabled != nil {
		s.Enabled = *c.Enabled
	}
	if c.KeepLocalMs != nil {
		s.KeepLocalMs = *c.KeepLocalMs
	}
	return s
}

// ArchiveStatus is the response of GET /v1/cluster/archive.
type ArchiveStatus struct {
	ArchiveSetting
	// URL is the location of the archive. It is empty if the node was started without one.
	URL string `json:"url"`
	// BackedUpIndex is the last log entry that a restore reaches. It falls if the bucket loses objects.
	BackedUpIndex uint64 `json:"backedUpIndex"`
	// BackupLagMs is the age of the oldest write that the archive does not have. It is 0 if there is none.
	BackupLagMs int64 `json:"backupLagMs"`
	// BaseAt is when the newest base, a complete copy of the state, was written. It is nil before the first one.
	BaseAt *Time `json:"baseAt"`
	// ArchivedRuns is the number of runs in the archive, and WaitingRuns that of the ended runs that are not there yet.
	ArchivedRuns int64 `json:"archivedRuns"`
	WaitingRuns  int64 `json:"waitingRuns"`
	// Packs is the number of objects that contain the archived runs, and Bytes is their size.
	Packs int64 `json:"packs"`
	Bytes int64 `json:"bytes"`
	// DamagedPacks is the number of packs that were found missing or changed.
	DamagedPacks int64 `json:"damagedPacks"`
	// InheritedPacks is the number of packs that a restored cluster still reads in the folder of an earlier cluster.
	InheritedPacks int64 `json:"inheritedPacks"`
	// OldestErasureAt is the time of the oldest deletion whose content the archive may still have. It is nil if there
	// is none.
	OldestErasureAt *Time `json:"oldestErasureAt"`
	// Problem is one of the codes below if the archive does not work. ProblemDetail then names the cause.
	Problem       string `json:"problem,omitempty"`
	ProblemDetail string `json:"problemDetail,omitempty"`
	// Warnings are sentences about settings of the bucket that can destroy history or keep erased content.
	Warnings []string `json:"warnings,omitempty"`
}

// The codes of the archive's problems.
const (
	CodeArchiveUnavailable = "archive_unavailable"
	CodeArchiveDamaged     = "archive_damaged"
	CodeArchiveMismatch    = "archive_mismatch"
	CodeArchiveConflict    = "archive_conflict" // only in [ArchiveStatus]
)

// Errors of the archive, for errors.Is. They are not refusals, because Apply does not decide them.
var (
	// ErrArchiveUnavailable means that the archive did not respond in time, or rejected the node. A retry can succeed.
	ErrArchiveUnavailable = errors.New("the archive is not available")
	// ErrArchiveMisplaced means that a node does not find the folder with a pack. It matches [ErrArchiveUnavailable].
	ErrArchiveMisplaced = fmt.Errorf("%w: this node does not find the cluster's folder, so its --archive may name the wrong location", ErrArchiveUnavailable)
	// ErrArchiveDamaged means that an object of the archive is missing or was changed.
	ErrArchiveDamaged = errors.New("the archive is damaged")
	// ErrArchiveMismatch matches every [ArchiveMismatch].
	ErrArchiveMismatch = errors.New("the nodes do not see the same archive")
)

// ArchiveMismatch means that a node has no archive, or another one than the leader.
type ArchiveMismatch struct {
	Node   string `json:"node"`
	Reason string `json:"-"` // for example "it was started without --archive"
}

// Error names the node and the reason.
func (e *ArchiveMismatch) Error() string {
	return fmt.Sprintf("node %s does not see the cluster's archive: %s", e.Node, e.Reason)
}

// Is reports whether t is [ErrArchiveMismatch].
func (e *ArchiveMismatch) Is(t error) bool { return t == ErrArchiveMismatch }
