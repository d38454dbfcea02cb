package server

import (
	"context"
	"errors"
	"os"
	"sync"

	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
)

// StartError is the error of a node that could not be opened.
type StartError struct{ Err error }

// Error returns the text of Err.
func (e *StartError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *StartError) Unwrap() error { return e.Err }

// Run runs a node until ctx is done or the node cannot continue. It returns nil after an orderly stop. After a serious
// error, the node's files stay open and the process must end.
//
// While the disk is full, the node is closed and writes nothing. Its database maps files into memory: if the disk had no
// space for such a page, the process would crash.
func Run(ctx context.Context, cfg Config) error { return RunWithHooks(ctx, cfg, Hooks{}) }

// RunWithHooks is [Run] for the command runlog and for tests.
func RunWithHooks(ctx context.Context, cfg Config, hooks Hooks) error {
	r, err := newRunner(cfg, hooks)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(r.cfg.Dir, 0o755); err != nil {
		return err
	}
	if r.disk, err = diskspace.New(r.cfg.Dir, diskspace.Marks{Low: r.cfg.DiskLowBytes, Full: r.cfg.DiskFullBytes}); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer stop()
	watch.Go(func() { r.disk.Run(ctx) })
	watch.Go(func() { reportDisk(ctx, r.disk, r.log) })
	if folder := r.cfg.Security.Folder; folder != nil {
		watch.Go(func() { folder.Watch(ctx) })
	}
	// Each pass opens the node and runs it. Only a lack of space leads to another pass.
	var forSnapshot uint64 // the free space that the last pass has lacked to restore a snapshot
	for {
		if space := r.disk.Read(); space.Level == diskspace.Full || space.Free < forSnapshot {
			if err := r.suspend(ctx, forSnapshot); err != nil || ctx.Err() != nil {
				return err
			}
		}
		n, err := r.openRepaired(ctx)
		if short, ok := errors.AsType[*raftlog.NoSpaceError](err); ok {
			forSnapshot = short.Needed
			continue
		}
		if err != nil {
			return &StartError{err}
		}
		forSnapshot = 0
		if err = n.run(ctx); !errors.Is(err, errDiskFull) {
			return err
		}
		r.log.Info("closed", "why", err)
		if ctx.Err() != nil {
			return nil // the process was told to stop in the meantime
		}
	}
}

// run does the node's work in the background, and closes the node when ctx is done or the disk is full (errDiskFull).
// After a serious error it abandons the node, because the disk itself may have failed.
func (n *Node) run(ctx context.Context) error {
	c := n.cfg
	ctx, stop := context.WithCancel(ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	n.delivering.Go(func() { n.webhooks.Deliver(ctx) })
	if len(c.Join) > 0 {
		work.Go(func() { n.join(ctx) })
	} else if len(c.Bootstrap) == 0 && n.raft.Status().LastIndex == 0 {
		n.log.Info("this node belongs to no cluster and waits to be added: it has no members to bootstrap, no cluster to join and no log")
	}
	known := datadir.ReadCluster(c.Dir).Members
	if len(known) == 0 {
		known = RaftMembers(c.Bootstrap)
	}
	if len(c.Join) == 0 {
		reportOtherAddress(c.ID, c.AdvertiseRaft, known, n.log)
	}
	work.Go(func() {
		reportNoLeader(ctx, c.ID, known, func() bool { return n.raft.Status().LeaderID != "" }, n.log)
	})
	full := make(chan struct{})
	work.Go(func() {
		if _, err := n.disk.Await(ctx, func(l diskspace.Level) bool { return l == diskspace.Full }); err == nil {
			close(full)
		}
	})
	// Wait for a reason to stop. drain is how long requests in progress may then take. n.broken gets the error of a port that no
	// longer serves, and the node still closes in order. n.fatal gets an error after which it must stop at once.
	var why error
	drain := httpDrain
	select {
	case <-ctx.Done():
	case <-full:
		why, drain = errDiskFull, fullDrain
	case why = <-n.broken:
	case err := <-n.fatal:
		return n.abandon(err)
	}
	stop()
	n.log.Info("stopping", "diskFull", errors.Is(why, errDiskFull))
	stopped := make(chan error, 1)
	go func() { stopped <- n.close(drain) }()
	select {
	case err := <-stopped:
		return errors.Join(why, err)
	case err := <-n.fatal:
		return n.abandon(err)
	}
}

// abandon closes the connections of a failed node, and returns err. Ending the process is not enough: while a system call hangs on
// a failed disk, the kernel keeps the process and its open sockets, and the other nodes would wait for them.
func (n *Node) abandon(err error) error {
	if n.hooks.OnAbandon != nil {
		n.hooks.OnAbandon()
	}
	n.Disconnect()
	n.raft.Abandon()
	return err
}
