package repair

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
	"github.com/runlog/runlog/raftlog/startup"
)

// intactData describes the data that a damaged node keeps while its state is replaced: its snapshots, and its log if that is
// healthy. The new state must fit them.
type intactData struct {
	snapshots *snapshot.Store
	// need is the lowest index that a new state must include to match the snapshots and the log.
	need uint64
	// first and last are the first and the last index of the log. 0: it is empty or not kept.
	first, last uint64
	// replay says that the log contains all entries from the first one. Then the state can be computed from it.
	replay bool
}

// readLog reads the whole log, and sets what a new state must include. The caller has set k.need to the highest index of any
// snapshot, or 0. kind is the kind of log store.
func (k *intactData) readLog(dir, kind string) error {
	log, err := logstore.OpenLog(dir, kind, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer log.Close()
	if err := log.Check(k.need); err != nil {
		return err
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	// Newest fails if the newest snapshot is damaged. The log must then reach at least as far as that snapshot.
	if _, err := k.snapshots.Newest(); err != nil && last < k.need {
		// Otherwise nothing says any more which entries this node had acknowledged.
		return fmt.Errorf("%w: it ends at entry %d, before a damaged snapshot", damage.ErrLog, last)
	}
	k.first, k.last = first, last
	k.replay = first == 1 && k.need == 0
	// The new state must also reach the entry before the log's first one, so that no entry is missing between them. That is
	// first-1, or 0 for an empty log.
	k.need = max(k.need, first-min(first, 1))
	return nil
}

// fits returns an error unless the node could start with a state that includes the entries up to applied.
func (k *intactData) fits(applied uint64) error {
	newest, err := k.snapshots.Newest()
	if err != nil {
		return err
	}
	// Describe the data as a start would find it, with the newest snapshot, and ask what the start would do.
	d := startup.Found{Applied: applied, First: k.first, Last: k.last}
	d.Take(newest)
	how, err := startup.Decide(d)
	if err == nil && how != startup.GoOn {
		// The node would not start with this state, but restore a received snapshot over it.
		err = errors.New("a snapshot must replace it")
	}
	return err
}
