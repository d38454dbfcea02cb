package fsm

import (
	"crypto/sha256"
	"fmt"
	"io"

	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// The public names for the archive. The archive keeps ended runs in packs, which are objects in a bucket. This file has
// aliases for the types that deal with packs, and functions that check and blank their content.

// ArchiveReader gives the code that writes the archive what it must know about the state. See [read.ArchiveReader].
type ArchiveReader = read.ArchiveReader

// ArchiveState is the setting of the archive and its counts. See [read.ArchiveState].
type ArchiveState = read.ArchiveState

// ArchiveRun is an ended run that is in a pack or waits for one. See [read.ArchiveRun].
type ArchiveRun = read.ArchiveRun

// PackWriter writes the content of a pack, and makes the command that announces it. See [read.PackWriter].
type PackWriter = read.PackWriter

// FoldedRun is a run of a pack with its own projections. See [read.FoldedRun].
type FoldedRun = read.FoldedRun

// PackSource reads packs from the archive. See [state.PackSource].
type PackSource = state.PackSource

// IndexSource reads the catalogs of packs from the archive. See [search.IndexSource].
type IndexSource = search.IndexSource

// Pack is what the state knows about an object with ended runs. See [stored.Pack].
type Pack = stored.Pack

// Block is a range of a pack that is read with one request. See [stored.Block].
type Block = stored.Block

// CheckPack reads the content of a pack and compares it with the pack's size and SHA-256. If they differ, the error
// wraps [event.ErrArchiveDamaged].
func CheckPack(p Pack, content io.Reader) error {
	sum := sha256.New()
	size, err := io.Copy(sum, content)
	switch {
	case err != nil:
		return err
	case uint64(size) != p.Size:
		return stored.DamagedPack(p.ID, fmt.Sprintf("it has %d bytes, it must have %d", size, p.Size))
	case [32]byte(sum.Sum(nil)) != p.SHA256:
		return stored.DamagedPack(p.ID, "its SHA-256 has changed")
	}
	return nil
}

// FillPack reports whether these blocks fill the pack, so that it has nothing else but its header. It changes nothing.
func FillPack(blocks []Block, p Pack) bool {
	size := int64(len(stored.PackMagic))
	for _, b := range blocks {
		size += b.Size
	}
	return uint64(size) == p.Size
}

// BlankPack returns a copy of a pack's content that has zeros outside of its header and the given blocks. The kept blocks
// stay at their offsets. It also accepts a damaged content, which is shorter or longer than the pack should be.
//
// This is how deleted runs are erased from a damaged pack, which cannot be rewritten.
func BlankPack(content []byte, keep []Block) []byte {
	blanked := make([]byte, len(content))
	copy(blanked, content[:min(len(content), len(stored.PackMagic))])
	for _, b := range keep {
		if size := int64(len(content)); b.Offset < size {
			copy(blanked[b.Offset:], content[b.Offset:min(b.Offset+b.Size, size)])
		}
	}
	return blanked
}
