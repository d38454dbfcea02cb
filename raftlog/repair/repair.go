package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/snapshot"
)

// Config describes a node that is not open yet and whose data may be damaged.
type Config struct {
	Dir, NodeID string
	LogStore    string           // [logstore.WAL] (default) or [logstore.Bolt]
	Bootstrap   []datadir.Member // the nodes to ask if there is no other list of members
	Lenders     Lenders          // the other nodes; required
	// DropState removes the files of the state. It is required. It is called when a new state is on disk.
	DropState func() error
	// VerifyState reads the whole state and returns the last entry that it includes. It returns an error if the state
	// is damaged or cannot be checked. It is called if no other node can help. nil: a state that is marked as damaged is
	// never used again.
	VerifyState func(context.Context) (applied uint64, err error)
	// AwaitSpace returns when a file of that size fits on the disk. nil: it always does.
	AwaitSpace func(ctx context.Context, size uint64) error
	Logger     *slog.Logger // nil: no logs
}

var (
	// ErrNoPeers means that no other node exists that has the damaged data.
	ErrNoPeers = errors.New("no other node has the damaged data. Keep this directory. If nothing else helps, restore a backup into another one (runlog restore), and lose all later writes")
	errNoHelp  = errors.New("no other node can help yet")
)

// Run replaces the data that [damage.Condemn] has marked as damaged with those of other nodes. Without damage it returns at
// once. It is called before the node is opened, so the node does not vote or respond meanwhile. When the node opens,
// it restores the state that Run has stored as a received snapshot, and replays the log after it. Run waits for the
// other nodes as long as necessary, with pauses, until ctx ends.
//
// If only the state is damaged, any node's state can replace it, because log, term and vote are intact, and elections need only
// these. A damaged log has forgotten entries that this node has acknowledged. It is replaced only by a state that includes
// everything in the log of a leader, which a majority without this node must have confirmed: see
// docs/adr/0056-repair-of-the-log.md. If no node can replace a state, and the state is healthy after all, it is kept.
//
// [damage.ErrVote] and [ErrNoPeers] end the repair. Then an operator must act.
func Run(ctx context.Context, cfg Config) error {
	if cfg.LogStore == "" {
		cfg.LogStore = logstore.WAL
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	marker, err := damage.Noted(cfg.Dir)
	if err != nil || marker == nil {
		return err
	}
	r := &repair{cfg: cfg, damage: *marker, log: cfg.Logger.With("node", cfg.NodeID)}
	err = r.run(ctx)
	// Suspected says that the only sign of damage is that processes died while they opened the data. Absolve removes the marker.
	if marker.Suspected && (errors.Is(err, errNoHelp) || errors.Is(err, ErrNoPeers)) {
		// The machine may have killed the processes. Another attempt is better than no node at all.
		r.log.Warn("no other node can help, and the damage is not certain: trying to open the data again", "part", marker.Part)
		return damage.Absolve(cfg.Dir)
	}
	if err != nil {
		return fmt.Errorf("repair node %s, whose %s is damaged (%s): %w", cfg.NodeID, r.damage.Part, r.damage.Reason, err)
	}
	return nil
}

// repair is the work of one call of Run.
type repair struct {
	cfg        Config
	damage     damage.Note
	log        *slog.Logger
	intactData intactData
}

func (r *repair) run(ctx context.Context) (err error) {
	// Claim fails if the directory belongs to another node, or has another kind of log store.
	if _, err := datadir.Claim(r.cfg.Dir, r.cfg.NodeID, r.cfg.LogStore); err != nil {
		return err
	}
	if r.intactData.snapshots, err = snapshot.Open(filepath.Join(r.cfg.Dir, "raft", "snapshots"), r.log); err != nil {
		return err
	}
	if err := r.checkIntactData(); err != nil {
		return err
	}
	// The history counts this node's earlier repairs. If they follow each other closely, the pause before the next one grows.
	history := recentHistory(r.cfg.Dir)
	if pause := history.pause(); pause > 0 {
		r.log.Error("this node repairs itself again and again: its disk or memory may be failing", "repairs", history.Recent, "pause", pause)
		if err := sleep.For(ctx, pause); err != nil {
			return err
		}
	}
	// There are three ways. A log that is complete from entry 1 rebuilds the state, so nothing is fetched. Otherwise another
	// node's state is fetched. If no node can help, and the state turns out to be healthy, only the marker is removed.
	if r.intactData.replay {
		r.log.Warn("repairing this node from its own log, which reaches back to the first entry", "reason", r.damage.Reason)
	} else if err := r.fetchState(ctx, history); errors.Is(err, errFalseAlarm) {
		return errors.Join(history.add(r.cfg.Dir, damage.None), damage.Absolve(r.cfg.Dir))
	} else if err != nil {
		return err
	}
	if err := r.removeDamaged(); err != nil {
		return err
	}
	if err := history.add(r.cfg.Dir, r.damage.Part); err != nil {
		return err
	}
	if !r.intactData.replay {
		r.log.Warn("repaired: the state of another node is on disk and will be restored", "part", r.damage.Part)
	}
	return nil
}

// fetchState gets the state of another node. It returns [errFalseAlarm] if that is not necessary.
func (r *repair) fetchState(ctx context.Context, history History) error {
	addrs := peerAddresses(r.cfg, r.intactData.snapshots)
	if len(addrs) == 0 {
		if r.falseAlarm(ctx) {
			return errFalseAlarm
		}
		return ErrNoPeers
	}
	r.log.Warn("repairing this node from the others", "part", r.damage.Part, "reason", r.damage.Reason, "since", r.damage.Since, "peers", addrs)
	first := history.Recent % len(addrs) // the last repair may have taken wrong data from one node, so start with another one
	return r.fetchWithRetry(ctx, slices.Concat(addrs[first:], addrs[:first]))
}

// removeDamaged removes the damaged data after the replacement is on disk, and the marker last. After a crash in between, the
// repair starts again.
func (r *repair) removeDamaged() error {
	if r.damage.Part == damage.Log {
		if err := logstore.RemoveLog(filepath.Join(r.cfg.Dir, "raft")); err != nil {
			return err
		}
	}
	if err := r.cfg.DropState(); err != nil {
		return err
	}
	return damage.Absolve(r.cfg.Dir)
}
