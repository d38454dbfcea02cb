package command

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// The leader moves ended runs to the archive, a bucket, in objects that are called packs. The commands in this file record
// the archive's setting, its owner, and which run is in which pack. The owner token is a text that the leader writes to the
// archive's folder. If the folder has a token that the cluster does not know, another cluster has written there.

// MaxPackRuns is the maximum number of runs in a pack.
const MaxPackRuns = 2000

// PackID names a pack, which is an object in the archive with the records of ended runs.
type PackID struct {
	Cluster string // the id of the cluster that wrote it
	Term    uint64 // of the leader that wrote it
	Number  uint64 // chosen by that leader
}

// Name returns the pack's name in the folder of its cluster.
func (id PackID) Name() string { return fmt.Sprintf("%d-%d", id.Term, id.Number) }

// PackedRun says where a run is in a pack.
type PackedRun struct {
	SID   event.SID
	Chain uint64 // the rolling hash of the run's records, after the last one
	// Offset is the position of the first block in the pack. The other blocks follow without gaps.
	Offset uint64
	Blocks []PackBlock
	// Summary is what lists show of the run's events. Apply stores it without reading it.
	Summary []byte
}

// PackBlock is a part of a run that is read with one request.
type PackBlock struct {
	Records uint64
	Size    uint64 // in bytes
	Hash    uint64 // xxHash64 of the bytes
}

// SetArchive changes the setting of the archive. A field that is nil stays as it is.
type SetArchive struct {
	Enabled     *bool
	KeepLocalMs *int64 // not negative, or [event.KeepLocalForever]
	// TakeOver lets the leader replace an owner token that the cluster does not know. It is valid until the next
	// [ClaimArchive].
	TakeOver bool
}

// ClaimArchive adds an owner token to those that the cluster knows. After that, the leader writes it to the archive.
type ClaimArchive struct {
	Token string
	// Found is the token that is in the archive now, or empty. The cluster keeps only its newest tokens, but never drops this
	// one, because the write of Token can still fail.
	Found string
}

// ArchiveRuns says that the leader has uploaded a pack. From now on, the runs are read from there, also if they were in
// another pack. Apply refuses a pack of another term or cluster (StaleVerdict). It skips runs that were deleted in the
// meantime, and marks the pack for rewriting. *ArchiveRuns implements Command.
type ArchiveRuns struct {
	Pack    PackID
	Size    uint64
	SHA256  [32]byte
	LastEnd event.Time // the latest end of its runs
	Runs    []PackedRun
}

// ForgetPacks says what the leader has deleted from the archive. *ForgetPacks implements Command.
type ForgetPacks struct {
	// Packs are removed from the state. Apply skips packs that still have runs.
	Packs []PackID
	// ErasedThrough is a log index. The archive has no content of runs that were deleted up to there. 0 changes nothing.
	ErasedThrough uint64
}

// Kind returns the command's number.
func (SetArchive) Kind() Kind { return KindSetArchive }

// Kind returns the command's number.
func (ClaimArchive) Kind() Kind { return KindClaimArchive }

// Kind returns the command's number.
func (*ArchiveRuns) Kind() Kind { return KindArchiveRuns }

// Kind returns the command's number.
func (*ForgetPacks) Kind() Kind { return KindForgetPacks }
