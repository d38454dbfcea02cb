package raftlog

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/raftlog/logstore"
)

const (
	// watchFilesEvery is how often a node checks that the files of its log still exist.
	watchFilesEvery = time.Second
	// saveWithin limits how long a node without its log tries to save its state.
	saveWithin = 10 * time.Second
)

// fileWatch stops a node whose log was deleted while it runs. The state in memory still has all acknowledged writes, so
// the node saves it first. On a single node, this is the only copy.
type fileWatch struct {
	closeSignals
	log      *logstore.Log
	raft     *raft.Raft
	pauses   chan<- (<-chan struct{}) // send a channel here to stop new writes until that channel is closed
	failStop func(error)
}

// run watches until ctx ends or a file is missing.
func (w *fileWatch) run(ctx context.Context) {
	for sleep.For(ctx, watchFilesEvery) == nil {
		errMissing := w.log.CheckFiles()
		if errMissing == nil {
			continue
		}
		if err := w.saveState(ctx); err != nil {
			w.failStop(fmt.Errorf("%w. The state may lack the last writes: %v", errMissing, err))
		} else {
			w.failStop(fmt.Errorf("%w. The state was saved with all writes that this node has applied", errMissing))
		}
		return
	}
}

// saveState lets the last write finish, allows no further one, and writes the state to disk.
func (w *fileWatch) saveState(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, saveWithin)
	defer cancel()
	select {
	// The writes resume only when the node closes. Raft's snapshot flushes the state to disk.
	case w.pauses <- w.closing:
		return w.await(ctx, w.raft.Snapshot())
	case <-ctx.Done():
		return ctx.Err()
	}
}
