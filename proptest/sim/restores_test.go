//go:build e2e

package sim

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/logstore"
	"github.com/runlog/runlog/raftlog/offline"
)

// There are two kinds of restores. A move loses nothing that anybody has seen, so all laws hold across it. A drill restores a
// backup from the storm when all is over, and has a history and laws of its own.

const moved = "is restored from a new backup, with all others"

// network connects hosts and users with the nodes, until it is cut.
type network struct {
	life context.Context
	cut  context.CancelFunc
}

func (s *simulation) openNetwork() {
	life, cut := context.WithCancel(s.t.Context())
	s.network.Store(&network{life, cut})
}

func (s *simulation) dial(ctx context.Context, kind, addr string) (net.Conn, error) {
	n := s.network.Load()
	if n.life.Err() != nil {
		return nil, &net.OpError{Op: "dial", Err: errors.New("the network is cut")}
	}
	conn, err := s.cluster.Dial(ctx, kind, addr)
	if err == nil {
		context.AfterFunc(n.life, func() { conn.Close() })
	}
	return conn, err
}

// backup is a file, and the moment of its request.
type backup struct {
	moment
	file []byte
}

// backUp tries until a node gives a whole backup. It returns nil if the simulation ends first.
func (s *simulation) backUp(c *client.Client) *backup {
	for b := new(backup); s.rest(100 * time.Millisecond); {
		s.note("", "the operator makes a backup", func(now moment) { b.moment = now })
		body, err := c.Backup(s.ctx)
		if err == nil {
			b.file, err = io.ReadAll(body)
			body.Close()
		}
		if err == nil {
			return b
		}
		if b.at > stormTime+patience {
			s.t.Errorf("no node gives a backup: %v", err)
			break
		}
	}
	return nil
}

// restore replaces all nodes, as `runlog restore` does. If pause is not nil, the new cluster begins with it.
func (s *simulation) restore(b *backup, pause *period) {
	if b == nil {
		s.t.Fatal("there is no backup")
	}
	var members []datadir.Member
	for i := range s.nodes {
		s.cluster.Stop(i)
		members = append(members, datadir.Member{ID: fmt.Sprint("n", i+1), Raft: fmt.Sprint("n", i+1)})
	}
	name := filepath.Join(s.t.TempDir(), "backup")
	s.must(os.WriteFile(name, b.file, 0o600))
	file, err := os.Open(name)
	s.must(err)
	defer file.Close()
	id, logTime := fmt.Sprintf("%.16x", rand.Text()), int64(0)
	for i, m := range members {
		dir := s.cluster.Dir(i)
		s.must(os.RemoveAll(dir))
		info, _, err := fsm.RestoreBackup(s.ctx, file, fsm.Config{Dir: filepath.Join(dir, "state"), Fatal: func(err error) { s.t.Error(err) }})
		s.must(err)
		if i == 0 {
			s.readBackedUp(filepath.Join(dir, "state"))
		}
		s.must(offline.Seed(offline.SeedConfig{
			Dir: dir, NodeID: m.ID, LogStore: logstore.Bolt, Members: members, ClusterID: id, Index: info.Index, Term: info.Term, Paused: pause != nil,
		}))
		s.must(datadir.Origin{ClusterID: id, From: info.ClusterID, Index: info.Index, LogTime: info.LogTime}.Write(dir))
		logTime = info.LogTime
	}
	if pause != nil {
		s.announce(pause)
		s.locked(func() { pause.from, pause.after, pause.began = 0, event.Time(logTime), time.Since(s.began) })
	}
	for i := range s.nodes {
		s.cluster.Open(i)
	}
}

// readBackedUp keeps the changes of a restored state for the observer, because the new cluster begins without them.
func (s *simulation) readBackedUp(dir string) {
	m, err := fsm.Open(fsm.Config{Dir: dir, Fatal: func(err error) { s.t.Error(err) }})
	s.must(err)
	bounds, err1 := m.Changes(s.ctx, 0, 0)
	page, err2 := m.Changes(s.ctx, bounds.First, math.MaxInt)
	s.must(errors.Join(err1, err2, m.Close()))
	s.locked(func() {
		s.backedUp = where(s.backedUp, func(c client.PlacedChange) bool { return c.Offset < page.First }) // from earlier moves
		for i, c := range page.Changes {
			s.backedUp = append(s.backedUp, client.PlacedChange{Offset: page.First + event.Offset(i), Change: c})
		}
	})
}

func (s *simulation) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// move cuts hosts and users off, and lets them go on with a new cluster.
func (s *simulation) move(d dice, _ int) {
	var pause *period
	if d.chance(0.6) {
		select {
		case s.pausing <- struct{}{}:
			pause = s.pauseOfAll()
		default:
		}
	}
	s.network.Load().cut()
	s.restore(s.backUp(s.cluster.Client(client.Config{})), pause)
	s.openNetwork()
	if s.retention { // a restore suspends it
		s.limitRuns()
	}
	if lasts := d.upTo(4 * time.Second); pause != nil {
		s.act(func() {
			s.rest(lasts)
			s.end(pause)
			<-s.pausing
		})
	}
}

func (s *simulation) backUpForDrill() {
	s.rest(time.Second + roll(s.seed, "backup").upTo(stormTime*2/3))
	b := s.backUp(s.client)
	s.locked(func() { s.backup = b })
}

func (s *simulation) newDrill() *simulation {
	h := newHistory(s.setting)
	h.script, h.original, h.database, h.hostFaults = s.script, s.history, s.database, false
	h.backedUp = s.backedUp
	drill := newSimulation(s.t, h)
	drill.cluster = s.cluster
	drill.connectUsers()
	return drill
}

// runDrill restores with a pause. The cluster has no hosts for longer than a window, and then hosts that must get nothing.
func (s *simulation) runDrill() {
	pause := s.pauseOfAll()
	s.restore(s.original.backup, pause)
	s.goroutines.Go(s.observe)
	s.goroutines.Go(s.consume)
	s.rest(s.window() + s.lease + 2*time.Second)
	s.startHosts("drill")
	s.rest(2 * time.Second)
	s.end(pause)
	for _, agent := range s.agents { // the backup can have their pauses
		s.expect("", s.pauseOf(agent).set(false))
	}
	s.rest(2 * time.Second)
	for _, sc := range s.schedules {
		s.removeSchedule(sc)
	}
	s.finish()
}

// rivalsOf returns the stays of the storm that had the run of a drill's stay. A run that the drill has created again has none,
// because its epochs begin again.
func (h *history) rivalsOf(s *stay) []*stay {
	return where(h.original.stays, func(old *stay) bool {
		return old.RunID == s.RunID && h.original.runs[s.RunID].changes[0].seen.line < h.original.backup.line
	})
}

// wakeLostHosts lets the hosts of the storm go on, as if they had survived the restore, while this host has their run.
func (x interpreter) wakeLostHosts() {
	for _, old := range x.rivalsOf(x.stay) {
		late := event.Event{Raw: []byte(`{"type":"CUSTOM","name":"late","value":1}`)}
		_, appendErr := x.client.Append(x.ctx, event.Batch{Run: old.RunID, Epoch: &old.Epoch, Events: []event.Event{late}})
		_, renewErr := x.client.Renew(x.ctx, old.RunID, old.Epoch, 0)
		if appendErr == nil || renewErr == nil {
			x.locked(func() { x.breaks("a restore fences old hosts", old.ThreadID, "%v goes on beside %v", old, x.stay) })
		}
		x.expect(old.ThreadID, appendErr, event.ErrFenced)
	}
}
