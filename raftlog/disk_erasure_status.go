package raftlog

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
)

// This file collects from all members how far they have erased deleted content. disk_eraser.go does the erasing.

// ErasureArgs asks a node whether the deletions up to Index have left its files. With Start, it erases them now.
type ErasureArgs struct {
	Index uint64
	Start bool
}

// Erasure responds to another node's [Node.Erasure].
func (s *service) Erasure(args *ErasureArgs, reply *event.NodeErasure) error {
	if err := s.n.started(); err != nil {
		return err
	}
	*reply = event.NodeErasure{ID: s.n.cfg.NodeID, ErasureProgress: s.n.eraser.progress(args.Index, args.Start)}
	return nil
}

// Erasure asks every member whether the content that was deleted up to a committed index has left its files. With start,
// the members erase it now. Erasure does not wait for that work, and waits at most a second for the responses.
func (n *Node) Erasure(ctx context.Context, index uint64, start bool) ([]event.NodeErasure, error) {
	conf, err := configuration(n.raft)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	nodes := make([]event.NodeErasure, len(conf.Servers))
	var asked sync.WaitGroup
	for i, srv := range conf.Servers {
		nodes[i].ID = string(srv.ID)
		if srv.ID == n.id {
			nodes[i].ErasureProgress = n.eraser.progress(index, start)
			continue
		}
		asked.Go(func() {
			var reply event.NodeErasure
			err := n.requests.Ask(ctx, srv.Address, "Erasure", &ErasureArgs{index, start}, &reply)
			nodes[i].ErasureProgress = progressOf(srv, reply, err)
		})
	}
	asked.Wait()
	return nodes, nil
}

// progressOf returns what the reply of a member, or the error of the request, means.
func progressOf(srv raft.Server, reply event.NodeErasure, err error) event.ErasureProgress {
	switch {
	case err != nil:
		return event.ErasureProgress{State: event.ErasureUnreachable, Detail: err.Error()}
	case reply.ID != string(srv.ID):
		return event.ErasureProgress{State: event.ErasureUnreachable, Detail: "node " + reply.ID + " responds at " + string(srv.Address)}
	}
	return reply.ErasureProgress
}
