package transport

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A message can take any time as long as it continues. If the sender stops within a message, the connection ends.
func TestSilenceWithinAMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		c := &stallConn{Conn: ours, limit: time.Second}
		go func() {
			for range 2 {
				for range 1000 {
					time.Sleep(900 * time.Millisecond)
					_, _ = theirs.Write([]byte("m"))
				}
				_, _ = theirs.Read(make([]byte, 1)) // the response
				time.Sleep(time.Hour)
			}
			_, _ = theirs.Write([]byte("m"))
		}()
		for i := range 2 {
			if _, err := io.ReadFull(c, make([]byte, 1000)); err != nil {
				t.Fatalf("message %d: %v", i, err)
			}
			if _, err := c.Write([]byte("a")); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for i := range 2 { // Raft continues to read after an error
			if n, err := c.Read(make([]byte, 1)); n != 0 || err == nil || time.Since(began) != c.limit {
				t.Errorf("read %d: %d bytes after %s, %v", i, n, time.Since(began), err)
			}
		}
		theirs.Close()
	})
}

// still is a state machine without a state.
type still struct{}

func (still) Apply(*raft.Log) any                 { return nil }
func (still) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (still) Restore(io.ReadCloser) error         { return nil }

// stalling is a snapshot whose sender is paused after its first bytes.
type stalling struct {
	left           int
	paused, resume chan struct{}
}

func (s *stalling) Read(p []byte) (int, error) {
	if s.left == 0 {
		close(s.paused)
		<-s.resume
		return 0, io.ErrUnexpectedEOF
	}
	n := min(len(p), s.left)
	s.left -= n
	return n, nil
}

// A node votes soon after the sender of a snapshot has stopped in the middle.
func TestVoteWhileASnapshotStandsStill(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		nodes := overPipes(t, 3)
		follower, leader, candidate := nodes[0], nodes[1], nodes[2]
		conf := raft.Configuration{}
		for id, n := range map[raft.ServerID]*TCP{"f": follower, "l": leader, "c": candidate} {
			conf.Servers = append(conf.Servers, raft.Server{ID: id, Address: n.Raft().LocalAddr()})
		}
		rc := raft.DefaultConfig()
		rc.LocalID, rc.LogOutput = "f", io.Discard
		rc.HeartbeatTimeout, rc.ElectionTimeout = time.Hour, time.Hour // this node itself does not stand for election
		store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		if err := raft.BootstrapCluster(rc, store, store, snapshots, follower.Raft(), conf); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(rc, still{}, store, store, snapshots, follower.Raft())
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := r.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()
		header := func(id string, n *TCP) raft.RPCHeader {
			return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(n.Raft().LocalAddr())}
		}
		state := &stalling{left: 1 << 20, paused: make(chan struct{}), resume: make(chan struct{})}
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			err := leader.Raft().InstallSnapshot("f", follower.Raft().LocalAddr(), &raft.InstallSnapshotRequest{
				RPCHeader: header("l", leader), SnapshotVersion: raft.SnapshotVersionMax, Term: 6,
				LastLogIndex: 50, LastLogTerm: 5, Size: 512 << 20, Configuration: raft.EncodeConfiguration(conf),
			}, &raft.InstallSnapshotResponse{}, state)
			if err == nil {
				t.Error("half a snapshot was installed")
			}
		}()
		<-state.paused
		synctest.Wait() // the follower waits for the rest of the snapshot
		var response raft.RequestVoteResponse
		err = candidate.Raft().RequestVote("f", follower.Raft().LocalAddr(), &raft.RequestVoteRequest{
			RPCHeader: header("c", candidate), Term: 7, LastLogIndex: 99, LastLogTerm: 9, LeadershipTransfer: true,
		}, &response)
		if err != nil || !response.Granted {
			t.Errorf("granted: %t, %v", response.Granted, err)
		}
		close(state.resume)
		<-sent
	})
}
