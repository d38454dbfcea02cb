package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

var errNotLeader = errors.New("this node is not the leader")

// leader is the state of the archive's work during one Raft term. While the archive is on, it runs a session
// (leader_session.go), which owns the cluster's folder and writes to it. The leader itself has what must outlast a session: the
// owner token, the list of damaged packs, the requests of other nodes, and the problems and warnings for the status.
//
// "The setting" is the archive's replicated configuration, which an operator sends with `runlog cluster archive`. Its SetAt is
// the log index of the last such command, so a new SetAt means that it was sent again.
//
// A pack is an object in the bucket with the events of many ended runs. The shipper uploads the continuous backup. A round is the
// periodic maintenance, which copies the state to the bucket and removes deleted content there. An audit lists the bucket, to
// find objects that it has lost.
type leader struct {
	*node
	term    uint64
	cluster string
	folder  bucket.Store // of the cluster. nil: the node has no bucket
	owner   owner        // has the token that marks the folder as this leader's

	// settingApplied is the log index of the latest setting on which the leader has acted.
	settingApplied atomic.Uint64
	// packOutcomeUnknown is set if the proposal of a pack has an unknown outcome, so that the pack may still be committed.
	packOutcomeUnknown atomic.Bool
	// lastPack is the number of the last pack. Only the holder of session.writing uses it.
	lastPack uint64
	// lastBackup is the shipper of the session that owned the folder when run returned. nil: there was none.
	lastBackup *backup.Shipper

	// auditWanted takes requests for an audit. It is read only while the leader waits for a reason to audit. The channel that
	// is sent is closed after the audit.
	auditWanted chan chan struct{}
	// retryRound ends the pause after a failed round. Its capacity is 1.
	retryRound chan struct{}
	erasures   erasureQueue   // requests to remove deleted content before the next round
	unindexed  unindexedPacks // packs whose files of the search index must be checked

	// These fields are for the status.
	problems      jobErrors
	shipper       atomic.Pointer[backup.Shipper] // of the last session
	warnings      atomic.Pointer[[]string]
	withoutTables atomic.Int64 // runs that are being packed and are not yet in the archive's SQL tables

	mu        sync.Mutex
	damaged   map[command.PackID]struct{}
	newDamage chan struct{} // capacity 1
}

func newLeader(n *node, term uint64) *leader {
	l := &leader{
		node: n, term: term, cluster: n.State.ClusterID(), owner: owner{lock: newContextLock()}, problems: jobErrors{logger: n.logger},
		damaged: make(map[command.PackID]struct{}), newDamage: make(chan struct{}, 1), auditWanted: make(chan chan struct{}),
		retryRound: make(chan struct{}, 1), erasures: erasureQueue{arrived: make(chan struct{}, 1)},
		unindexed: unindexedPacks{added: make(chan struct{}, 1), ids: make(map[command.PackID]bool)},
	}
	if n.Store != nil {
		l.folder = bucket.Sub(n.Store, l.cluster)
	}
	return l
}

// run runs a session whenever the archive is on, until ctx ends.
func (l *leader) run(ctx context.Context) {
	if l.Store == nil {
		// Without a bucket, there is nothing to do for any setting. The highest index keeps requests from waiting for that.
		l.settingApplied.Store(^uint64(0))
		<-ctx.Done()
		return
	}
	var warnings sync.WaitGroup
	defer warnings.Wait()
	warnings.Go(func() { l.readWarnings(ctx) })
	for l.await(ctx, l.isOn) == nil {
		setAt, notBefore := l.State.Archive().SetAt, time.Now().Add(l.ShipEvery)
		s := newSession(l)
		// If the term ends while the session owns the folder, its shipper must still upload the last entries (final_backup.go).
		if owned := s.run(ctx); owned && ctx.Err() != nil {
			l.lastBackup = s.backup
		}
		l.problems.clear()
		// Begin at most one session in each ShipEvery (by default a second), unless the setting is sent again. Otherwise this
		// loop could spin: a bucket that does not show the new owner object at once ends each session immediately.
		// awaitUntil returns at the given time, or as soon as the condition is true.
		l.awaitUntil(ctx, notBefore, func(s *fsm.ArchiveState) bool { return s.SetAt != setAt })
	}
}

// isOn reports whether the archive is on. It is called while no session runs. So a setting that switches the archive off has
// taken effect, and isOn records that in settingApplied.
func (l *leader) isOn(s *fsm.ArchiveState) bool {
	if !s.Enabled {
		l.settingApplied.Store(s.SetAt)
	}
	return s.Enabled
}

// awaitSettingApplied waits for a short time until the leader has acted on the setting at a log index.
func (l *leader) awaitSettingApplied(ctx context.Context, index uint64) {
	ctx, cancel := context.WithTimeout(ctx, applySettingWithin)
	defer cancel()
	for l.settingApplied.Load() < index && ctx.Err() == nil {
		sleep.For(ctx, checkEvery/10)
	}
}

// readWarnings asks the bucket whether its own configuration endangers the archive: at once, after each change of the archive's
// setting, and once in each RoundEvery. It also does this while the archive is off, because archived runs stay in danger.
func (l *leader) readWarnings(ctx context.Context) {
	// retry is the backoff after failures. known says that a read has succeeded.
	for retry, known := l.backoff(maxMaintenancePause), false; ctx.Err() == nil; {
		setAt := l.State.Archive().SetAt
		warnings, err := l.folder.Warnings(ctx, "")
		if err != nil {
			warnings = []string{fmt.Sprintf("The settings of the bucket are not checked: %v", err)}
		}
		// After one successful read (known), keep its warnings. A failure must not replace them with "not checked".
		if err == nil || !known {
			l.warnings.Store(&warnings)
			known = err == nil
		}
		next := earliest(retry.After(err), time.Now().Add(l.RoundEvery))
		l.awaitUntil(ctx, next, func(s *fsm.ArchiveState) bool { return s.SetAt != setAt })
	}
}

// confirmTerm returns nil if this node was still the leader when it was called.
func (l *leader) confirmTerm(ctx context.Context) error {
	err := l.Log.ReadIndex(ctx)
	if err == nil && l.State.LeaderTerm() != l.term {
		return errNotLeader
	}
	return err
}

// commit proposes a command and waits until this node has applied it.
func (l *leader) commit(ctx context.Context, cmd command.Command) error {
	result, err := l.Log.Propose(ctx, cmd)
	if err == nil && result.Refusal != nil {
		err = result.Refusal
	}
	if err == nil {
		err = l.State.WaitApplied(ctx, result.Index)
	}
	if err != nil {
		return fmt.Errorf("write to the cluster's log: %w", err)
	}
	return nil
}

// markDamaged marks a pack as damaged, because it seems to be missing or changed. The session checks it, and saves what it can.
func (l *leader) markDamaged(id command.PackID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.damaged[id]; known {
		return
	}
	l.damaged[id] = struct{}{}
	l.logger.Error("a pack of the archive is missing or was changed", "pack", packPath(id))
	signal(l.newDamage)
}

// clearDamaged clears the mark of a pack that is not damaged, or is no longer needed.
func (l *leader) clearDamaged(id command.PackID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.damaged, id)
}

func (l *leader) isDamaged(id command.PackID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, damaged := l.damaged[id]
	return damaged
}

// damagedPacks returns the damaged packs that still have runs, oldest first.
func (l *leader) damagedPacks() []command.PackID {
	l.mu.Lock()
	ids := slices.Collect(maps.Keys(l.damaged))
	l.mu.Unlock()
	ids = slices.DeleteFunc(ids, func(id command.PackID) bool {
		pack, err := l.State.Pack(id)
		return err == nil && (pack == nil || pack.RetiredAt != 0) // a retired pack has no runs any more
	})
	slices.SortFunc(ids, func(a, b command.PackID) int { return cmp.Compare(a.Number, b.Number) })
	return ids
}

// signal wakes the goroutine that reads a channel with capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
