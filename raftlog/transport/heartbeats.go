package transport

import "github.com/hashicorp/raft"

// Heartbeats is a transport that responds to heartbeats itself, and lets Raft see them only in its main loop.
//
// A follower must respond to heartbeats while it writes, or its leader would step down. For this, hashicorp/raft handles them
// on the goroutine of their connection. There it changes its role and its term without a lock. So a node can vote in one
// term, fall back to the term before, and help the old leader to commit (hashicorp/raft#695).
//
// The response to a heartbeat says only that the node knows no later term. This needs no main loop: Raft stores a term
// before it votes in it. Raft gets the heartbeat afterwards, like a message that was slow.
type Heartbeats struct {
	// Matching is the wrapped transport. It has the channel from which Raft's main loop reads, and pass sends to that channel.
	*Matching
	term    func() uint64 // returns the stored term
	waiting chan raft.RPC // the heartbeat that Raft gets next
}

// NewHeartbeats wraps m. term returns the node's stored term, and does not wait for the disk.
func NewHeartbeats(m *Matching, term func() uint64) *Heartbeats {
	h := &Heartbeats{Matching: m, term: term, waiting: make(chan raft.RPC, 1)}
	m.running.Go(h.deliver)
	return h
}

// SetHeartbeatHandler implements raft.Transport. Raft's handler is never called.
func (h *Heartbeats) SetHeartbeatHandler(func(raft.RPC)) { h.Matching.SetHeartbeatHandler(h.respond) }

// respond responds to a heartbeat, and keeps it for Raft.
func (h *Heartbeats) respond(rpc raft.RPC) {
	beat, storedTerm := rpc.Command.(*raft.AppendEntriesRequest), h.term()
	rpc.Respond(&raft.AppendEntriesResponse{
		ProtocolVersion: beat.ProtocolVersion, Term: max(storedTerm, beat.Term), Success: beat.Term >= storedTerm,
	}, nil)
	if beat.Term < storedTerm {
		return
	}
	select {
	case h.waiting <- raft.RPC{Command: beat, RespChan: make(chan raft.RPCResponse, 1)}: // nobody reads Raft's response
	default: // Raft is busy, and has not seen the last one yet
	}
}

// deliver gives the heartbeats to Raft's main loop until the transport stops.
func (h *Heartbeats) deliver() {
	for {
		select {
		case rpc := <-h.waiting:
			if !h.pass(rpc) {
				return
			}
		case <-h.stopped:
			return
		}
	}
}
