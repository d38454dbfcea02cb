package backup

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/frames"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/server/archive/bucket"
)

const clusterID = "c1"

// cluster is a real state and a Raft log without Raft, with the shipper of the present term. It runs in virtual time.
type cluster struct {
	t      *testing.T
	bucket *faultybucket.Bucket
	state  *fsm.Machine
	log    *raft.InmemStore
	secure *bool

	index, term uint64
	hashes      map[uint64]uint64 // after each entry that the state got
	runs        int

	*Shipper
	stop func() // ends the shipper's Run
}

// withCluster runs test with a cluster whose first leader has not started its shipper.
func withCluster(t *testing.T, test func(*testing.T, *cluster)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newCluster(t, faultybucket.New())) })
}

func newCluster(t *testing.T, b *faultybucket.Bucket) *cluster {
	state, err := fsm.Open(fsm.Config{InMemory: true, Fatal: func(err error) { t.Error(err) }})
	must(t, err)
	c := &cluster{t: t, bucket: b, state: state, log: raft.NewInmemStore(), hashes: map[uint64]uint64{}, stop: func() {}}
	t.Cleanup(func() {
		c.stop()
		must(t, state.Close())
	})
	c.add(raft.LogConfiguration, []byte("members"))
	c.elect()
	c.commit(command.RaiseLevel{Level: event.LevelCurrent})
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// add stores an entry, and applies it if Raft would.
func (c *cluster) add(kind raft.LogType, data []byte) any {
	c.index++
	l := &raft.Log{Index: c.index, Term: c.term, Type: kind, Data: data}
	must(c.t, c.log.StoreLog(l))
	if kind == raft.LogNoop {
		return nil
	}
	result := c.state.ApplyBatch([]*raft.Log{l})[0]
	_, c.hashes[c.index] = c.state.StateHash()
	return result
}

func (c *cluster) commit(cmd command.Command) {
	c.t.Helper()
	entry := command.Entry{Time: event.Time(time.Now().UnixMilli()), Commands: frames.Compress(0, cmd)}
	if r := c.add(raft.LogCommand, command.AppendEntry(nil, entry)).([]command.Result)[0]; r.Refusal != nil {
		c.t.Fatal(r.Refusal)
	}
}

// elect begins a new term with a shipper that has not resumed.
func (c *cluster) elect() {
	c.stop()
	c.term++
	c.add(raft.LogNoop, nil)
	c.commit(command.LeaderStart{Term: c.term, ClusterID: clusterID})
	c.Shipper = New(Config{Store: c.folder(), Log: applied.NewLog(c.log), State: c.state, Secure: c.secure, Dir: c.t.TempDir()})
}

func (c *cluster) folder() bucket.Store { return bucket.Sub(c.bucket, clusterID) }

// start runs the shipper.
func (c *cluster) start() {
	c.t.Helper()
	must(c.t, c.Resume(c.t.Context()))
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	running.Go(func() { c.Run(ctx) })
	c.stop = func() { cancel(); running.Wait() }
	synctest.Wait()
}

// write writes an ended run with the text.
func (c *cluster) write(text string) event.RunID {
	c.t.Helper()
	c.runs++
	b := event.Batch{Run: event.RunID(fmt.Sprint("r", c.runs))}
	for _, raw := range []string{`{"type":"RUN_STARTED"}`, fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%q}`, text), `{"type":"RUN_FINISHED"}`} {
		e, err := event.ParseEvent([]byte(raw))
		must(c.t, err)
		b.Events = append(b.Events, e)
	}
	c.commit(&command.Append{Batch: b})
	return b.Run
}

// work writes three runs in each of some seconds, and waits until they are shipped.
func (c *cluster) work(seconds int) {
	for range 3 * seconds {
		c.write("text")
		pass(time.Second / 3)
	}
	pass(time.Second)
}

// round does what the leader does every six hours.
func (c *cluster) round() {
	c.t.Helper()
	must(c.t, c.WriteBase(c.t.Context()))
	must(c.t, c.Prune(c.t.Context()))
}

// trim removes all entries but the last from the Raft log.
func (c *cluster) trim() {
	first, _ := c.log.FirstIndex()
	must(c.t, c.log.DeleteRange(first, c.index-1))
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// keys returns the sorted keys in a folder of the cluster, with the cluster's id.
func (c *cluster) keys(folder string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.bucket.Objects())), func(key string) bool {
		return !strings.HasPrefix(key, clusterID+"/"+folder)
	})
}

// flip changes a bit in the middle of an object.
func (c *cluster) flip(key string) {
	data := bytes.Clone(c.bucket.Objects()[key])
	data[len(data)/2] ^= 1
	c.bucket.SetObject(key, data)
}

// holders returns the keys of the objects that contain the text when they are decompressed.
func (c *cluster) holders(text string) (keys []string) {
	for key, data := range c.bucket.Objects() {
		if frames.Contains(data, text) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (c *cluster) source() Source {
	return Source{Archive: c.bucket, Cluster: clusterID, Dir: c.t.TempDir()}
}

// replays requires that a replay gives the state that the cluster had at want.
func (c *cluster) replays(until, want uint64) (Replayed, stored.BackupInfo) {
	c.t.Helper()
	var file bytes.Buffer
	how, err := Replay(c.t.Context(), c.source(), until, &file)
	must(c.t, err)
	info, err := stored.ReadBackupInfo(&file)
	must(c.t, err)
	if hash := fmt.Sprintf("%016x", c.hashes[want]); info.Index != want || info.StateHash != hash {
		c.t.Fatalf("the replay has index %d and hash %s, want %d and %s", info.Index, info.StateHash, want, hash)
	}
	return how, info
}

// caughtUp requires that the status shows a complete backup.
func (c *cluster) caughtUp() {
	c.t.Helper()
	if s := c.Status(); s.BackedUpIndex != c.index || s.Lag != 0 || s.Err != nil {
		c.t.Fatalf("at index %d, the status is %+v", c.index, s)
	}
}
