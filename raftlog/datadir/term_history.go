package datadir

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"github.com/runlog/runlog/internal/durable"
)

// TermStart says where the committed entries of a term begin. It counts only commands and configurations, because the state
// gets no other entries.
type TermStart struct {
	Term uint64
	// After is the entry before the first one of the term, with its exact term.
	After Position
	// Digest is a hash of the first entry. That entry has its leader's time, so it tells two leaders of one term apart.
	Digest uint64
}

// admits reports whether a log with this start can have that entry. Terms never go down in a log.
func (s TermStart) admits(entry Position) bool {
	if entry.Index <= s.After.Index {
		return entry.Term <= s.After.Term
	}
	return entry.Term >= s.Term
}

// TermHistory has the starts of the latest terms, oldest first. Each is true by itself, so any of them can be missing. Its
// methods never change it.
type TermHistory []TermStart

// termsKept limits a history to 32 KiB.
const termsKept = 1024

// Admits reports whether a log with this history can have that entry.
func (h TermHistory) Admits(entry Position) bool {
	return !slices.ContainsFunc(h, func(s TermStart) bool { return !s.admits(entry) })
}

// Conflicts reports whether a term has another start in the other history.
func (h TermHistory) Conflicts(other TermHistory) bool {
	return slices.ContainsFunc(other, func(s TermStart) bool {
		same := h.Between(s.Term, s.Term)
		return len(same) > 0 && same[0] != s
	})
}

// Between returns the starts of the terms from first to last.
func (h TermHistory) Between(first, last uint64) TermHistory {
	return slices.DeleteFunc(slices.Clone(h), func(s TermStart) bool { return s.Term < first || s.Term > last })
}

// With returns the history with more starts. They replace those of the same terms.
func (h TermHistory) With(starts ...TermStart) TermHistory {
	all := slices.Concat(starts, h)
	slices.SortStableFunc(all, func(a, b TermStart) int { return cmp.Compare(a.Term, b.Term) })
	all = slices.CompactFunc(all, func(a, b TermStart) bool { return a.Term == b.Term })
	return all[max(0, len(all)-termsKept):]
}

func termsPath(dir string) string { return filepath.Join(dir, "raft", "terms") }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write stores the history in dir:
//
//   - for each start (u64 each): the term; index and term of the entry before; the digest
//   - checksum (u32): CRC-32C of the starts
func (h TermHistory) Write(dir string) error {
	b, err := binary.Append(nil, binary.BigEndian, h)
	if err != nil {
		return err
	}
	return durable.WriteFile(termsPath(dir), binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)))
}

// ReadTermHistory returns what was stored last. It is empty if there is none, or if it cannot be read.
func ReadTermHistory(dir string) TermHistory {
	b, err := os.ReadFile(termsPath(dir))
	end := len(b) - crc32.Size
	if err != nil || end < 0 || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return nil
	}
	h := make(TermHistory, end/binary.Size(TermStart{}))
	if _, err := binary.Decode(b[:end], binary.BigEndian, h); err != nil {
		return nil
	}
	return h
}
