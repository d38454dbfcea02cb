package raftlog

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/transport"
)

// lateNetwork delays the responses to a leader, as if its process were paused.
type lateNetwork struct {
	Network
	until atomic.Pointer[chan struct{}] // nil: no delay
}

func (l *lateNetwork) Raft() raft.Transport {
	return &lateTransport{l.Network.Raft().(transport.Full), l}
}

type lateTransport struct {
	transport.Full
	network *lateNetwork
}

func (l *lateTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := l.Full.AppendEntries(id, to, args, resp)
	if until := l.network.until.Load(); until != nil {
		<-*until
	}
	return err
}

func (l *lateTransport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// A leader is paused while another node becomes the leader. When it continues, it finds old responses. It must not act
// as the leader. Otherwise it would give a wrong end of the log to a node without a log, and a linearizable read
// would miss acknowledged events.
func TestAPausedLeaderKnowsNothing(t *testing.T) {
	for name, ask := range map[string]func(*service) (uint64, error){
		"log end": func(s *service) (uint64, error) {
			var r LogEndReply
			err := s.LogEnd(&Empty{}, &r)
			return r.Index, err
		},
		"read index": func(s *service) (uint64, error) {
			var r ReadIndexReply
			err := s.ReadIndex(&ReadIndexArgs{}, &r)
			return r.Index, err
		},
		"key index": func(s *service) (uint64, error) {
			var r ReadIndexReply
			err := s.KeyIndex(&Empty{}, &r)
			return r.Index, err
		},
	} {
		t.Run(name, func(t *testing.T) { pauseLeader(t, ask) })
	}
}

// pauseLeader pauses a leader during an election and then asks it for the end of the log.
func pauseLeader(t *testing.T, ask func(*service) (uint64, error)) {
	networks := map[string]*lateNetwork{}
	adjust := func(id string, c *Config) {
		networks[id] = &lateNetwork{Network: c.Network}
		c.Network = networks[id]
	}
	inBubble(t, adjust, func(t *testing.T, c *cluster) {
		c.proposeBig(t, c.leader(), 0, 1)
		c.settle()
		old := c.leader()
		if end, err := ask(&service{c.nodes[old].Node}); err != nil || end != c.nodes[old].raft.LastIndex() {
			t.Fatalf("a leader's log ends at %d: %v", end, err)
		}
		late := make(chan struct{})
		wake := sync.OnceFunc(func() { close(late) })
		defer wake()
		networks[c.nodes[old].id].until.Store(&late)
		time.Sleep(c.nodes[old].cfg.HeartbeatTimeout / 5) // responses are on their way
		c.fabric.Isolate(raft.ServerAddress(c.nodes[old].id))
		next, other := (old+1)%3, (old+2)%3
		to := raft.ServerAddress(c.nodes[next].id)
		err := c.nodes[other].network.Raft().TimeoutNow(raft.ServerID(to), to, &raft.TimeoutNowRequest{ProtocolVersion: raft.ProtocolVersionMax}, &raft.TimeoutNowResponse{})
		if err != nil {
			t.Fatal(err)
		}
		c.proposeBig(t, next, 1, 2)
		if c.nodes[old].leadership.leaderTerm.Load() == nil {
			t.Fatal("the old leader has noticed; it was to be paused")
		}
		result := make(chan error)
		go func() {
			_, err := ask(&service{c.nodes[old].Node})
			result <- err
		}()
		time.Sleep(time.Millisecond) // the request is sent
		wake()
		if err := <-result; err == nil {
			t.Errorf("the old leader answers; the log ends at %d now", c.nodes[next].raft.LastIndex())
		}
		c.fabric.Heal(raft.ServerAddress(c.nodes[old].id))
	})
}
