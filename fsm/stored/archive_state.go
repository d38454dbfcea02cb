package stored

import (
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// The archive is a bucket with packs, which are objects with many ended runs, and with the continuous backup: bases, which are
// copies of the state, and log objects. The leader writes an "owner token" to it, by which it notices if another cluster uses the
// same folder. A fork is a stream that begins with the records of another run or stream, and still reads them after its deletion.

// Archive is the replicated state of the archive: its setting, its counts, the owner tokens, and the deletions whose content it can
// still have. The packs and the pointers to them have keys of their own. Its size is limited. Its slices are never changed in
// place, so a copy stays valid.
type Archive struct {
	Enabled     bool
	KeepLocalMs int64
	// TakeOver says that the leader may replace an owner token that the cluster does not know.
	TakeOver bool
	// SetAt is the log index of the last [command.SetArchive].
	SetAt uint64
	// Used says that the archive was enabled at some time. Before that, deletions and patches do not change this state.
	Used bool

	Runs       uint64 // that are in a pack and are not deleted
	ForkedRuns uint64 // that are in a pack and are deleted, because forks still read them

	Packs          uint64 // that have runs
	Bytes          uint64 // of these packs
	InheritedPacks uint64 // how many of them an earlier cluster wrote
	RetiredPacks   uint64 // that have no runs and are not forgotten yet

	tokens   []string  // oldest first
	erasures []erasure // oldest first
}

// erasure groups the deletions of about one hour, whose content the archive can still have.
type erasure struct {
	first, last event.Time // the log times of the first and the last deletion
	index       uint64     // the log index of the last one
}

const (
	archiveVersion = 1

	maxTokens   = 16
	maxErasures = 48
)

var archiveKey = []byte{keyArchive}

// NewArchive returns the state of an archive that was never set.
func NewArchive() *Archive { return &Archive{KeepLocalMs: event.DefaultKeepLocalMs} }

// Knows reports whether a leader of this cluster has committed the owner token.
func (a *Archive) Knows(token string) bool { return slices.Contains(a.tokens, token) }

// Claim adds an owner token that the leader is about to write, and clears TakeOver. found is the token that is in the bucket now.
// If there are too many tokens, Claim forgets the oldest one other than found: the write can fail, and the cluster must then
// still know found as its own.
func (a *Archive) Claim(token, found string) {
	a.tokens = append(slices.Clone(a.tokens), token)
	if len(a.tokens) > maxTokens {
		oldest := 0
		if a.tokens[0] == found {
			oldest = 1
		}
		a.tokens = slices.Delete(a.tokens, oldest, oldest+1)
	}
	a.TakeOver = false
}

// OldestErasure returns the time of the oldest deletion whose content the archive can still have. The time can be up to
// an hour too early.
func (a *Archive) OldestErasure() (at event.Time, ok bool) {
	if len(a.erasures) == 0 {
		return 0, false
	}
	return a.erasures[0].first, true
}

// NoteErasure records a deletion.
func (a *Archive) NoteErasure(now event.Time, index uint64) {
	a.erasures = slices.Clone(a.erasures)
	// The deletion joins the last group if that began less than an hour ago, or if there is no room for another group.
	if n := len(a.erasures); n == maxErasures || n > 0 && now < a.erasures[n-1].first+ChangesHour {
		a.erasures[n-1].last, a.erasures[n-1].index = now, index
		return
	}
	a.erasures = append(a.erasures, erasure{now, now, index})
}

// Erasable returns the log index up to which the recorded deletions have left the archive, for [command.ForgetPacks.ErasedThrough].
// It is 0 if none has. The caller passes two facts. The continuous backup has no content that was deleted up to the log index
// through. And staleSince is the oldest [Pack.StaleSince] of the packs that are still in the archive, or 0: a pack can still have
// what was deleted from that time on.
func (a *Archive) Erasable(through uint64, staleSince event.Time) (index uint64) {
	for _, x := range a.erasures {
		if x.index > through || staleSince != 0 && x.last >= staleSince {
			break
		}
		index = x.index
	}
	return index
}

// ForgetErasures forgets the deletions up to a log index.
func (a *Archive) ForgetErasures(through uint64) {
	for len(a.erasures) > 0 && a.erasures[0].index <= through {
		a.erasures = a.erasures[1:]
	}
}

// Inherit adapts the state to a new cluster that was restored from it. All packs are then inherited, because the new cluster's
// own folder is empty.
func (a *Archive) Inherit() {
	a.InheritedPacks, a.TakeOver, a.tokens, a.erasures = a.Packs, false, nil, nil
}

// withoutPacks returns the state for a backup that has all events itself.
func (a *Archive) withoutPacks() *Archive {
	return &Archive{Enabled: a.Enabled, KeepLocalMs: a.KeepLocalMs, SetAt: a.SetAt, Used: a.Used}
}

// counts returns the counts in their stored order.
func (a *Archive) counts() []*uint64 {
	return []*uint64{&a.Runs, &a.ForkedRuns, &a.Packs, &a.Bytes, &a.InheritedPacks, &a.RetiredPacks}
}

// Encode returns the stored form.
//
// Layout:
//
//   - version: u8: 1
//   - enabled, keep-local in ms, take over: flag, varint, flag
//   - log index of the last SetArchive: uvarint
//   - was ever enabled: flag. Before that, deletions and patches change none of the archive's keys
//   - archived runs; deleted ones that forks read: uvarint each
//   - packs with runs; their bytes; inherited ones among them; packs without runs: uvarint each
//   - owner tokens, at most 16: count uvarint, then str each
//   - deletions that the archive may still contain, at most 48 groups of one hour: count uvarint, then per group: first and
//     last time, varint each; last log index uvarint
func (a *Archive) Encode() []byte {
	var e Encoder
	e.Byte(archiveVersion)
	e.Flag(a.Enabled)
	e.Varint(a.KeepLocalMs)
	e.Flag(a.TakeOver)
	e.Uvarint(a.SetAt)
	e.Flag(a.Used)
	for _, n := range a.counts() {
		e.Uvarint(*n)
	}
	e.Uvarint(uint64(len(a.tokens)))
	for _, token := range a.tokens {
		e.Text(token)
	}
	e.Uvarint(uint64(len(a.erasures)))
	for _, x := range a.erasures {
		e.Varint(int64(x.first))
		e.Varint(int64(x.last))
		e.Uvarint(x.index)
	}
	return e.B
}

func decodeArchive(b []byte) (*Archive, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != archiveVersion {
		return nil, unknownVersion("the archive's state", v, archiveVersion)
	}
	a := &Archive{Enabled: d.Flag(), KeepLocalMs: d.Varint(), TakeOver: d.Flag(), SetAt: d.Uvarint(), Used: d.Flag()}
	for _, n := range a.counts() {
		*n = d.Uvarint()
	}
	// The argument of Count is the least number of bytes that one element has.
	for range d.Count(1) {
		a.tokens = append(a.tokens, d.Text())
	}
	for range d.Count(3) {
		a.erasures = append(a.erasures, erasure{event.Time(d.Varint()), event.Time(d.Varint()), d.Uvarint()})
	}
	return a, d.done("the archive's state")
}

// getArchive reads the state of the archive. It is not stored until it is first changed.
func getArchive(txn *badger.Txn) (*Archive, error) {
	value, found, err := badgerdb.LookUp(txn, archiveKey)
	if !found {
		return NewArchive(), err
	}
	return decodeArchive(value)
}
