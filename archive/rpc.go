package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
)

// question is what one node asks another about the archive, as JSON. Nodes of different versions exchange it. A question
// without fields asks the leader for the status.
type question struct {
	// Owner asks any node what it sees in the folder of the cluster with this id.
	Owner string `json:"owner,omitempty"`
	// CheckMembers asks the leader whether all members see its bucket, and CheckNew whether these nodes do. CheckNew has
	// Raft addresses by node id.
	CheckMembers bool              `json:"checkMembers,omitempty"`
	CheckNew     map[string]string `json:"checkNew,omitempty"`
	// Follow asks the leader to answer when it has acted on the setting with this log index.
	Follow uint64 `json:"follow,omitempty"`
	// Damaged tells the leader of a pack that a node could not read.
	Damaged *event.PackID `json:"damaged,omitempty"`
	// Unindexed tells the leader of a pack whose catalog of the search index a node could not read.
	Unindexed *event.PackID `json:"unindexed,omitempty"`
	// Erasure asks the leader about deleted content.
	Erasure *erasureQuestion `json:"erasure,omitempty"`
}

// answer has the result of a question.
type answer struct {
	Status  *event.ArchiveStatus  `json:"status,omitempty"`
	View    *view                 `json:"view,omitempty"`
	Erasure *event.ArchiveErasure `json:"erasure,omitempty"`
	// Failure is the reason why a check failed. Node is set if that node sees another bucket.
	Failure string `json:"failure,omitempty"`
	Node    string `json:"node,omitempty"`
}

// failureOf returns the answer of a check.
func failureOf(err error) answer {
	var mismatch *event.ArchiveMismatch
	switch {
	case errors.As(err, &mismatch):
		return answer{Failure: mismatch.Reason, Node: mismatch.Node}
	case err != nil:
		return answer{Failure: err.Error()}
	}
	return answer{}
}

// err is the inverse of failureOf.
func (a *answer) err() error {
	switch {
	case a.Node != "":
		return &event.ArchiveMismatch{Node: a.Node, Reason: a.Failure}
	case a.Failure != "":
		return fmt.Errorf("%w: %s", event.ErrArchiveUnavailable, a.Failure)
	}
	return nil
}

// Answer answers a question of a node's archive. After an error, the node can ask again.
func (a *Archive) Answer(ctx context.Context, body []byte) ([]byte, error) {
	var q question
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("not a request about the archive: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	if q.Owner != "" {
		seen := a.look(ctx, q.Owner)
		return marshalUnlessEnded(ctx, answer{View: &seen})
	}
	l := a.leader.Load()
	if l == nil {
		return nil, errNotLeader
	}
	var reply answer
	switch {
	case q.CheckMembers:
		reply = failureOf(l.checkMembers(ctx))
	case q.CheckNew != nil:
		reply = failureOf(l.checkNew(ctx, q.CheckNew))
	case q.Follow != 0:
		l.awaitFollowed(ctx, q.Follow)
	case q.Damaged != nil:
		l.noteDamaged(*q.Damaged)
	case q.Unindexed != nil:
		l.unindexed.add(*q.Unindexed)
	case q.Erasure != nil:
		var err error
		if reply.Erasure, err = l.answerErasure(ctx, *q.Erasure); err != nil {
			return nil, err
		}
	default:
		l.refresh(ctx)
		status := a.Local()
		reply.Status = &status
	}
	if a.leader.Load() != l {
		return nil, errNotLeader
	}
	return marshalUnlessEnded(ctx, reply)
}

// marshalUnlessEnded returns no answer from a node that is closing, because its errors say nothing about the bucket.
func marshalUnlessEnded(ctx context.Context, reply answer) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return json.Marshal(reply)
}

// ask sends a question with send, and returns the answer.
func ask(ctx context.Context, q question, send func(context.Context, []byte) ([]byte, error)) (reply answer, err error) {
	body, err := json.Marshal(q)
	if err == nil {
		body, err = send(ctx, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

// askLeader returns the leader's answer. If the answer is a failure, that is the error.
func (n *node) askLeader(ctx context.Context, q question) (answer, error) {
	reply, err := ask(ctx, q, n.Log.AskLeader)
	if err != nil {
		return reply, err
	}
	return reply, reply.err()
}

// reportDamage tells the leader of the damaged packs and catalogs that this node finds, until ctx ends.
func (n *node) reportDamage(ctx context.Context) {
	for {
		select {
		case id := <-n.reader.damaged:
			if _, err := n.askLeader(ctx, question{Damaged: &id}); err != nil {
				n.reader.suspect(id)
				sleep.For(ctx, n.ShipEvery)
			}
		case id := <-n.reader.unindexed:
			if n.writesIndexes() {
				_, _ = n.askLeader(ctx, question{Unindexed: &id}) // the next read reports it again
			}
		case <-ctx.Done():
			return
		}
	}
}
