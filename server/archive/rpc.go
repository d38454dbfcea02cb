package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/sleep"
)

// Only the leader writes to the bucket and knows the state of that work. So the other nodes send it their requests about the
// archive. This file has the messages, their handler, and the loop with which each node reports damaged objects.

// request is what one node sends another about the archive, as JSON. Nodes of different versions exchange it. A
// request without fields asks the leader for the status.
type request struct {
	// Owner asks any node what it sees in the folder of the cluster with this id.
	Owner string `json:"owner,omitempty"`
	// CheckMembers asks the leader whether all members see its bucket, and CheckNew whether these nodes do. CheckNew has
	// Raft addresses by node id.
	CheckMembers bool              `json:"checkMembers,omitempty"`
	CheckNew     map[string]string `json:"checkNew,omitempty"`
	// Follow is the log index of a change to the archive's setting, such as switching it on. It asks the leader to respond
	// when it has acted on that change.
	Follow uint64 `json:"follow,omitempty"`
	// Damaged tells the leader of a pack that a node could not read. A pack is an object in the bucket with archived runs.
	Damaged *command.PackID `json:"damaged,omitempty"`
	// Unindexed tells the leader of a pack whose catalog of the search index a node could not read.
	Unindexed *command.PackID `json:"unindexed,omitempty"`
	// Erasure asks the leader about deleted content.
	Erasure *erasureRequest `json:"erasure,omitempty"`
}

// response has the result of a [request].
type response struct {
	Status  *event.ArchiveStatus  `json:"status,omitempty"`
	View    *bucketView           `json:"view,omitempty"`
	Erasure *event.ArchiveErasure `json:"erasure,omitempty"`
	// Failure is the reason why a check failed. Node is set if that node sees another bucket.
	Failure string `json:"failure,omitempty"`
	Node    string `json:"node,omitempty"`
}

// failureOf returns the response of a check.
func failureOf(err error) response {
	var mismatch *event.ArchiveMismatch
	switch {
	case errors.As(err, &mismatch):
		return response{Failure: mismatch.Reason, Node: mismatch.Node}
	case err != nil:
		return response{Failure: err.Error()}
	}
	return response{}
}

// err is the inverse of failureOf.
func (a *response) err() error {
	switch {
	case a.Node != "":
		return &event.ArchiveMismatch{Node: a.Node, Reason: a.Failure}
	case a.Failure != "":
		return fmt.Errorf("%w: %s", event.ErrArchiveUnavailable, a.Failure)
	}
	return nil
}

// HandleRequest handles a request from another node's archive. After an error, that node can send it again.
func (a *Archive) HandleRequest(ctx context.Context, body []byte) ([]byte, error) {
	var q request
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, fmt.Errorf("not a request about the archive: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.ctx, cancel)()
	if q.Owner != "" {
		seen := a.readView(ctx, q.Owner)
		return marshalUnlessEnded(ctx, response{View: &seen})
	}
	l := a.leader.Load()
	if l == nil {
		return nil, errNotLeader
	}
	var reply response
	switch {
	case q.CheckMembers:
		reply = failureOf(l.checkMembers(ctx))
	case q.CheckNew != nil:
		reply = failureOf(l.checkNew(ctx, q.CheckNew))
	case q.Follow != 0:
		l.awaitSettingApplied(ctx, q.Follow)
	case q.Damaged != nil:
		l.markDamaged(*q.Damaged)
	case q.Unindexed != nil:
		l.unindexed.add(*q.Unindexed)
	case q.Erasure != nil:
		var err error
		if reply.Erasure, err = l.handleErasure(ctx, *q.Erasure); err != nil {
			return nil, err
		}
	default:
		// A request without fields asks for the status. The leader first looks for lost objects, unless it has just done so.
		l.refreshAudit(ctx)
		status := a.Local()
		reply.Status = &status
	}
	// The term has ended during the request, so the response may be out of date.
	if a.leader.Load() != l {
		return nil, errNotLeader
	}
	return marshalUnlessEnded(ctx, reply)
}

// marshalUnlessEnded returns no response from a node that is closing, because its errors say nothing about the bucket.
func marshalUnlessEnded(ctx context.Context, reply response) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return json.Marshal(reply)
}

// roundTrip sends a request with send, and returns the response.
func roundTrip(ctx context.Context, q request, send func(context.Context, []byte) ([]byte, error)) (reply response, err error) {
	body, err := json.Marshal(q)
	if err == nil {
		body, err = send(ctx, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &reply)
	}
	return reply, err
}

// callLeader returns the leader's response. If the response is a failure, that is the error.
func (n *node) callLeader(ctx context.Context, q request) (response, error) {
	reply, err := roundTrip(ctx, q, n.Log.AskLeader)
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
			if _, err := n.callLeader(ctx, request{Damaged: &id}); err != nil {
				// Queue the pack again, for another attempt after a pause. ShipEvery also serves as the pause after an error.
				n.reader.reportDamaged(id)
				sleep.For(ctx, n.ShipEvery)
			}
		case id := <-n.reader.unindexed:
			_, _ = n.callLeader(ctx, request{Unindexed: &id}) // the next read reports it again
		case <-ctx.Done():
			return
		}
	}
}
