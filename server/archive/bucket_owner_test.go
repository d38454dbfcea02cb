//go:build e2e

package archive_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/testcluster"
	"github.com/runlog/runlog/server"
	"github.com/runlog/runlog/server/archive"
	"github.com/runlog/runlog/server/archive/bucket"
)

func TestConflict(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const round = 10 * time.Second
		c := start(t, faultybucket.New(), round, nil)
		c.end("first")
		c.on(0)
		c.awaitTidy()
		takeOver := event.ArchiveChange{Enabled: new(true), TakeOver: true}
		must(t, c.trySet(takeOver)) // there is no conflict, and the permission must not stay for a later one
		for i, owner := range [][]byte{[]byte("another token\n"), {}, nil} {
			c.bucket.SetObject(c.folder()+"owner", owner)
			otherClusterKeys := []string{c.folder() + "log/00000000000000009000-00000000000000009001", c.folder() + "packs/999-1"}
			for _, key := range otherClusterKeys {
				c.bucket.SetObject(key, []byte("of another history"))
			}
			c.end(fmt.Sprint("run", i))
			c.awaitProblem(event.CodeArchiveConflict)

			c.bucket.ResetCounts()
			c.on(0)
			if i == 0 {
				c.Restart(c.Leader())
			}
			await.Pass(2 * round)
			if s := c.status(); c.writes() > 0 || s.Problem != event.CodeArchiveConflict || s.WaitingRuns != 1 || s.BackupLagMs == 0 {
				t.Errorf("owner %q: %d writes, and %+v", owner, c.writes(), s)
			}
			c.checkReads()

			if i == 0 { // the permission lasts until the object is written
				c.bucket.SetFault(failing(faultybucket.Put, "owner"))
				must(t, c.trySet(takeOver))
				c.bucket.SetFault(nil)
				c.awaitProblem("")
			} else if must(t, c.trySet(takeOver)); c.status().Problem != "" {
				t.Errorf("owner %q: after taking over: %+v", owner, c.status())
			}
			c.awaitTidy()
			c.checkGone(otherClusterKeys)
		}
		c.verify()
	})
}

func TestTokenOfEarlierLeaderIsNoConflict(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		c.on(0)
		key := c.folder() + "owner"
		earlier := c.bucket.Objects()[key]
		c.Restart(c.Leader())
		replaced := func() bool { return string(c.bucket.Objects()[key]) != string(earlier) }
		await.Until(c, "the token is replaced", replaced)
		c.bucket.SetObject(key, earlier) // a request of the earlier leader arrives late
		c.end("a")
		await.Until(c, "the token is replaced", replaced)
		c.awaitTidy()
	})
}

func checkMismatch(t *testing.T, err error, node int, reason string) {
	t.Helper()
	var mismatch *event.ArchiveMismatch
	if !errors.As(err, &mismatch) || mismatch.Node != fmt.Sprint("n", node+1) || !strings.Contains(mismatch.Reason, reason) {
		t.Errorf("got %v, want a mismatch of n%d with %q", err, node+1, reason)
	}
}

func TestMismatch(t *testing.T) {
	denied := faultybucket.New()
	denied.SetFault(failing(faultybucket.Get, ""))
	for name, test := range map[string]struct {
		store  func(shared bucket.Store) bucket.Store
		reason string
		leads  bool // the odd node is also named if it is the leader
	}{
		"no archive":     {func(bucket.Store) bucket.Store { return nil }, "without --archive", true},
		"another prefix": {func(b bucket.Store) bucket.Store { return bucket.Sub(b, "typo") }, "it uses memory://bucket/typo", true},
		"not shared":     {func(bucket.Store) bucket.Store { return faultybucket.New() }, "other content", false},
		"denied":         {func(bucket.Store) bucket.Store { return denied }, "denied", false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				odd := -1
				c := start(t, faultybucket.New(), never, func(i int, cfg *testcluster.Config) {
					if i == odd {
						cfg.Archive.Store = test.store(cfg.Archive.Store)
					}
				})
				on := event.ArchiveChange{Enabled: new(true)}
				odd = c.Follower()
				c.Restart(odd)
				c.Settle()
				checkMismatch(t, c.trySet(on), odd, test.reason)
				if test.leads {
					for c.Leader() != odd {
						c.Restart(c.Leader())
						c.Settle()
					}
					checkMismatch(t, c.trySet(on), odd, test.reason)
				}
				if c.status().Enabled {
					t.Error("the archive is on")
				}

				c.Stop(odd) // a member that is down does not prevent it
				must(t, c.trySet(on))
				c.Open(odd)
				id := fmt.Sprint("n", odd+1)
				a := c.Send(c.Leader(), "POST", "/v1/cluster/nodes", fmt.Sprintf(`{"id":%q,"raft":%[1]q,"http":"%[1]s.http:80"}`, id))
				if a.Status != 409 || !strings.Contains(a.Body, event.CodeArchiveMismatch) || !strings.Contains(a.Body, id) {
					t.Errorf("joining: %d %s", a.Status, a.Body)
				}
			})
		})
	}
}

// Nobody reads an archived run here, and the node keeps its copies. So only the node's own check can find the mistake.
func TestFollowerRestartsWithWrongArchive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		odd, other := -1, faultybucket.New()
		c := start(t, faultybucket.New(), never, func(i int, cfg *testcluster.Config) {
			if i == odd {
				cfg.Archive.Store = other
			}
		})
		c.end("a")
		c.on(event.KeepLocalForever)
		c.awaitPacked()
		odd = c.Follower()
		c.Restart(odd)
		reports := func(code string) func() bool {
			return func() bool { return c.Node(odd).Archive.Local().Problem == code }
		}
		await.Until(c, "the node reports a mismatch", reports(event.CodeArchiveMismatch))
		other.SetFault(failing(faultybucket.Get, ""))
		await.Until(c, "the node reports denied access", reports(event.CodeArchiveUnavailable))
		other.SetFault(nil)
		other.SetObject(c.folder()+"owner", c.bucket.Objects()[c.folder()+"owner"]) // the directory is mounted late
		await.Until(c, "the node reports no problem", reports(""))
	})
}

// A backup from a node has the setting, and can be restored without an archive.
func TestNodeJoinsClusterThatIsOnWithoutBucket(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, func(_ int, cfg *testcluster.Config) { cfg.Archive.Store = nil })
		_, err := c.Node(0).Propose(t.Context(), command.SetArchive{Enabled: new(true)})
		must(t, err)
		c.awaitProblem(event.CodeArchiveMismatch)
		must(t, c.Node(0).Archive.Admit(t.Context(), "n2", "n2"))
		c.off()
		c.awaitProblem("")
	})
}

func TestBucketIsDownForTheOperator(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, faultybucket.New(), never, nil)
		for fault, cause := range map[*faultybucket.Fault]string{
			new(faultybucket.Fault(faultybucket.Hang)): "did not respond", new(failing(faultybucket.Put, "")): "denied",
		} {
			c.bucket.SetFault(*fault)
			if err := c.trySet(event.ArchiveChange{Enabled: new(true)}); !errors.Is(err, event.ErrArchiveUnavailable) || !strings.Contains(err.Error(), cause) {
				t.Errorf("got %v, want the cause %q", err, cause)
			}
		}
		c.bucket.SetFault(nil)
		c.bucket.SetWarnings("versioning is on")
		c.on(0)
		c.awaitStatus("warning", func(s event.ArchiveStatus) bool { return len(s.Warnings) == 1 })

		c.bucket.SetFault(faultybucket.Hang)
		id := fmt.Sprint("n", c.Follower()+1)
		if err := c.Node(c.Leader()).Archive.Admit(t.Context(), id, id); err != nil {
			t.Errorf("a node with the same URL cannot join: %v", err)
		}
		c.off()
	})
}

func TestNodeNeedsItsArchive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var configs [3]testcluster.Config
		c := start(t, faultybucket.New(), never, func(i int, cfg *testcluster.Config) { configs[i] = *cfg })
		without := func(i int) (*server.Node, error) {
			cfg := configs[i]
			cfg.Archive, cfg.Listener, cfg.Network = archive.Config{}, noListener{}, c.Fabric.Join(cfg.Network.Raft().LocalAddr())
			return server.Open(t.Context(), cfg.Config, cfg.Hooks)
		}
		i := c.Follower()
		c.Stop(i)
		c.end("a")
		c.on(0)
		c.awaitPacked()

		node, err := without(i) // it does not know the pack yet
		must(t, err)
		if err := <-node.Failed(); !errors.Is(err, archive.ErrNeeded) {
			t.Errorf("the node stopped with %v", err)
		}
		must(t, node.Close())
		if _, err := without(i); !errors.Is(err, archive.ErrNeeded) {
			t.Errorf("the start ended with %v", err)
		}
		c.Open(i)
		c.checkReads()
	})
}

// noListener is a port that has been closed.
type noListener struct{}

func (noListener) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (noListener) Close() error              { return nil }
func (noListener) Addr() net.Addr            { return &net.UnixAddr{} }
