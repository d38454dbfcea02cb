package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/repair"
)

// A node that finds damaged data records this in its directory, and stops. The next start replaces the data with that
// of the other nodes.

// ErrNoRepair is the error of a node with damaged data and [Config.NoRepair].
var ErrNoRepair = errors.New("it must not be replaced with data of another node")

// maxOpens limits how often a start repairs damage and tries again. After that the process ends, and its
// supervisor must restart it.
const maxOpens = 3

// openRepaired opens the node. It first repairs damage that an earlier process has found. If opening finds more
// damage, it repairs that too and tries again. The data comes from the other nodes.
func (r *runner) openRepaired(ctx context.Context) (n *Node, err error) {
	for range maxOpens {
		n, err = r.open(ctx)
		if err == nil || ctx.Err() != nil {
			return n, err
		}
		// If the error is damage that can be repaired, Condemn records it in the directory, and the next open repairs it.
		part, markErr := damage.Condemn(r.cfg.Dir, err)
		if part == damage.None || markErr != nil {
			return nil, errors.Join(err, markErr)
		}
		r.log.Error("damage found at start", "part", part, "error", err)
	}
	return nil, err
}

// repair replaces damaged data, if the directory has a record of damage. Meanwhile the node's ports serve only the reason and the
// metrics. The caller must have the lock of the directory.
func (r *runner) repair(ctx context.Context) error {
	damaged, err := damage.Noted(r.cfg.Dir)
	if err != nil || damaged == nil {
		return err
	}
	if r.cfg.NoRepair {
		return fmt.Errorf("the %s of this node is damaged (%s), and %w", damaged.Part, damaged.Reason, ErrNoRepair)
	}
	space := &repairSpace{disk: r.disk, log: r.log}
	why := func() string {
		return fmt.Sprintf("the %s is damaged and is being replaced: %s%s", damaged.Part, damaged.Reason, space.shortage())
	}
	registry := r.registry(false) // false: the node is not suspended for lack of disk space
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "runlog_repairing", Help: "1 while the node replaces damaged data and takes no part in the cluster.",
	}, func() float64 { return 1 }))
	ports, err := r.openPorts(gateway.Repairing(why, registry, r.access))
	if err != nil {
		return err
	}
	return serveWhile(ctx, ports, func(ctx context.Context) error {
		// The lenders are the other nodes, from which the repair fetches a snapshot.
		sources := raftlog.NewLenders(r.cfg.Dir, r.cfg.Level, r.cfg.Security.Between())
		defer sources.Close()
		return repair.Run(ctx, repair.Config{
			Dir: r.cfg.Dir, NodeID: r.cfg.ID, LogStore: r.cfg.LogStore, Bootstrap: RaftMembers(r.cfg.Bootstrap), Lenders: sources, Logger: r.throttled,
			DropState:   func() error { return os.RemoveAll(r.cfg.stateDir()) },
			VerifyState: r.hooks.VerifyState,
			AwaitSpace:  space.await,
		})
	})
}

// repairSpace lets a repair wait until the snapshot of another node fits on the disk.
type repairSpace struct {
	disk   *diskspace.Watch // nil: there is always enough space
	log    *slog.Logger
	needed atomic.Uint64 // 0 unless the repair waits
}

func (s *repairSpace) await(ctx context.Context, size uint64) error {
	if s.disk == nil {
		return nil
	}
	s.needed.Store(s.disk.Read().Needed(size))
	defer s.needed.Store(0)
	if why := s.shortage(); why != "" {
		s.log.Error("the repair waits: delete other files, or make the disk larger" + why)
	}
	return s.disk.AwaitFree(ctx, s.needed.Load())
}

// shortage returns a further sentence about the missing space, or "".
func (s *repairSpace) shortage() string {
	if needed := s.needed.Load(); needed > 0 && s.disk.Read().Free < needed {
		return fmt.Sprintf(". Now %v", &raftlog.NoSpaceError{Free: s.disk.Read().Free, Needed: needed})
	}
	return ""
}

// failState stops the node after an error of the state machine, like [Node.fail]. If the error is damage, it first records that
// in the directory, which the state machine cannot do itself.
func (n *Node) failState(err error) {
	if part, markErr := damage.Condemn(n.cfg.Dir, err); part != damage.None {
		n.log.Error("damage found: the next start repairs it from the other nodes", "part", part, "error", errors.Join(err, markErr))
	}
	n.fail(err)
}

// openState opens the state machine. Some damage crashes the process during the opening, so that no error can be recorded. Therefore
// a file records each attempt until it returns. If several processes have died in an attempt, the state counts as damaged.
func openState(dir string, cfg fsm.Config) (*fsm.Machine, error) {
	endAttempt, err := damage.Opening(dir, damage.State)
	if err != nil {
		return nil, err
	}
	defer endAttempt()
	return fsm.Open(cfg)
}
