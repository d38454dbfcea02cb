package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestOnePutASecondAndNoneWhileIdle(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		c.caughtUp()
		c.bucket.ResetCounts()
		for range 500 {
			c.write("text")
			if s := c.Status(); s.Lag == 0 && s.BackedUpIndex < c.index {
				t.Fatalf("at index %d, the status is %+v", c.index, s)
			}
			pass(10 * time.Millisecond)
			if s := c.Status(); s.Lag > time.Second {
				t.Fatalf("the lag is %v", s.Lag)
			}
		}
		pass(time.Second)
		c.caughtUp()
		if all := c.bucket.Requests(); len(all) != 18 || c.bucket.Count(faultybucket.Get, "") != 12 || c.bucket.Count(faultybucket.Put, logFolder) != 6 {
			t.Errorf("requests in 6 s: %v", all)
		}
		c.bucket.ResetCounts()
		pass(time.Minute)
		if all := c.bucket.Requests(); len(all) > 0 {
			t.Errorf("requests of an idle cluster: %v", all)
		}
		c.replays(0, c.index)
	})
}

func TestNewLeaderContinuesWithoutBase(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		for range 3 { // the indexes pass 100, so that the nearest keys are not always found at once
			c.work(11)
			c.bucket.SetFault(faultybucket.Down)
			c.work(1)
			c.add(raft.LogConfiguration, []byte("members"))
			c.elect()
			c.bucket.SetFault(nil)
			c.start()
			c.caughtUp()
		}
		if bases := c.keys(baseFolder); len(bases) != 1 {
			t.Errorf("bases: %v", bases)
		}
		c.replays(0, c.index)
	})
}

func TestShippingDoesNotWaitForTheListing(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		c.work(2)
		c.elect()
		c.bucket.SetFault(func(ctx context.Context, r faultybucket.Request, do func() error) error {
			if r.Key == clusterID+"/"+logFolder {
				return faultybucket.Hang(ctx, r, do)
			}
			return do()
		})
		c.start()
		c.work(2)
		c.bucket.SetFault(nil)
		c.replays(0, c.index)
	})
}

func TestOutage(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		t.Run(fmt.Sprint("trimmed=", trimmed), func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				c.start()
				c.work(1)
				before := c.index
				c.bucket.SetFault(faultybucket.Down)
				c.work(9)
				if s := c.Status(); s.BackedUpIndex != before || s.Lag < 9*time.Second || !errors.Is(s.Err, faultybucket.ErrInjected) {
					t.Fatalf("during the outage: %+v", s)
				}
				bases := 1
				if trimmed {
					c.trim()
					bases = 2
					c.bucket.SetFault(func(_ context.Context, r faultybucket.Request, do func() error) error {
						if strings.Contains(r.Key, baseFolder) {
							return faultybucket.ErrInjected
						}
						return do()
					})
					c.work(3)
					// The log objects after the gap do not help a restore.
					if s := c.Status(); s.BackedUpIndex != before+1 || s.Lag < 12*time.Second || s.Err == nil {
						t.Fatalf("before the new base: %+v", s)
					}
				}
				c.bucket.SetFault(nil)
				c.work(8)
				c.caughtUp()
				if got := c.keys(baseFolder); len(got) != bases {
					t.Errorf("bases: %v", got)
				}
				if r := c.verifies(); (len(r.Notes) > 0) != trimmed {
					t.Errorf("notes: %q", r.Notes)
				}
			})
		})
	}
}

func TestErasure(t *testing.T) {
	const secret = "the secret text"
	// busy is the number of rounds after the deletion that follow new writes.
	for busy := range 3 {
		t.Run(fmt.Sprint("busy=", busy), func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				kept := c.write(secret)
				c.start()
				c.work(1)
				c.write("the next log object waits for a second")
				synctest.Wait()
				c.commit(command.DeleteRun{Run: c.write(secret)})
				c.commit(command.DeleteRun{Run: kept})
				deleted := c.index
				must(t, c.WriteBase(t.Context()))
				c.write("this entry shares a log object with the secret, but is not in the base")
				pass(time.Second)
				if got := c.holders(secret); len(got) != 2 {
					t.Fatalf("the secret is in %v, want one base and one log object", got)
				}
				for round := range 2 {
					if erased, left := c.Status().Erased >= deleted, c.holders(secret); erased || len(left) == 0 {
						t.Fatalf("before round %d: erased is %v, and the secret is in %v", round, erased, left)
					}
					if round < busy {
						c.work(1)
					}
					c.round()
				}
				if s, left := c.Status(), c.holders(secret); len(left) > 0 || s.Erased < deleted {
					t.Errorf("the secret is in %v; status %+v", left, s)
				}
				if bases := c.keys(baseFolder); len(bases) != 2 {
					t.Errorf("bases: %v", bases)
				}
				c.round()
				c.bucket.ResetCounts()
				c.round()
				if n := c.bucket.Count(faultybucket.Put, ""); n > 0 || !c.Status().Settled || len(c.keys(logFolder)) > 0 {
					t.Errorf("an idle cluster made %d PUTs, and has %v", n, c.keys(""))
				}
			})
		})
	}
}

func TestPruneFindsALostLogObject(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.start()
		c.work(3)
		must(t, c.bucket.Delete(t.Context(), c.keys(logFolder)[1]))
		must(t, c.Prune(t.Context()))
		synctest.Wait()
		c.caughtUp()
		c.replays(0, c.index)
	})
}

// TestCopiedDisks starts a cluster from disks that were copied while the original continued in the same term.
func TestCopiedDisks(t *testing.T) {
	for _, ahead := range []int{0, 200} { // entries that the copy has written before it looks at the bucket
		t.Run(fmt.Sprint("ahead=", ahead), func(t *testing.T) {
			withCluster(t, func(t *testing.T, original *cluster) {
				c := newCluster(t, original.bucket)
				original.start()
				original.work(3)
				original.stop()
				c.elect()
				for range ahead {
					c.write("text")
				}
				if err := c.Resume(t.Context()); !errors.Is(err, ErrOtherHistory) {
					t.Fatalf("Resume: %v", err)
				}
				must(t, Discard(t.Context(), c.folder()))
				c.start()
				c.work(1)
				c.replays(0, c.index)
			})
		})
	}
}

// TestStatusIsTrue makes random steps with a flaky bucket. After each step, the bucket must have what the status says.
func TestStatusIsTrue(t *testing.T) {
	tier.Long(t)
	for _, seed := range tier.Seeds(4, 4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withCluster(t, func(t *testing.T, c *cluster) {
				rnd, flaky := rand.New(rand.NewPCG(seed, 0)), faultybucket.Flaky(seed, 0.3)
				c.start()
				for step := range 150 {
					c.bucket.SetFault(flaky)
					switch rnd.IntN(12) {
					case 0:
						c.trim()
					case 1:
						_ = c.WriteBase(t.Context()) // the bucket can fail
					case 2:
						_ = c.Prune(t.Context())
					case 3:
						c.elect()
						c.bucket.SetFault(nil)
						c.start()
					default:
						c.write("text")
					}
					pass(time.Duration(rnd.IntN(700)) * time.Millisecond)
					c.bucket.SetFault(nil)
					l, err := list(t.Context(), c.folder())
					must(t, err)
					s, reach := c.Status(), l.reach(l.bases[len(l.bases)-1].index)
					if s.BackedUpIndex > reach || s.Erased > l.start() || s.Lag == 0 && reach < c.index {
						t.Fatalf("step %d at index %d: %+v, but the bucket has %d to %d", step, c.index, s, l.start(), reach)
					}
				}
				pass(maxPause * time.Second)
				c.caughtUp()
				c.replays(0, c.index)
			})
		})
	}
}
