package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// appendAll returns the results in the order of the appends.
func appendAll(t *testing.T, n *Node, appends ...*command.Append) []AppendResult {
	t.Helper()
	var mu sync.Mutex
	results, seen := make([]AppendResult, len(appends)), 0
	n.AppendAll(t.Context(), appends, func(some []AppendResult) {
		mu.Lock()
		defer mu.Unlock()
		for _, a := range some {
			results[a.At] = a
			seen++
		}
	})
	if seen != len(appends) {
		t.Errorf("%d answers to %d appends", seen, len(appends))
	}
	return results
}

// numbered returns appends to a few runs in turn.
func numbered(n int, change func(*command.Append, int) *command.Append) (appends []*command.Append) {
	for i := range n {
		a := appendOf(event.RunID(fmt.Sprint("r", i%3)), fmt.Sprintf(`{"n":%d}`, i))
		appends = append(appends, change(a, i))
	}
	return appends
}

func checkNumbered(t *testing.T, c *cluster, n int) {
	t.Helper()
	c.settle()
	for run := range 3 {
		var want []string
		for i := run; i < n; i += 3 {
			want = append(want, fmt.Sprintf(`{"n":%d}`, i))
		}
		for _, node := range c.nodes {
			if got := node.fake.raws(event.RunID(fmt.Sprint("r", run))); node.Node != nil && !slices.Equal(got, want) {
				t.Errorf("%s has %q, want %q", node.id, got, want)
			}
		}
	}
}

// Appends that are sent together are written in their order, also through a follower.
func TestAppendAll(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		all := numbered(300, func(a *command.Append, _ int) *command.Append { return a })
		for i, part := range [][]*command.Append{all[:150], all[150:]} {
			node := c.nodes[[]int{c.leader(), c.follower()}[i]]
			for k, a := range appendAll(t, node.Node, part...) {
				if want := event.Offset((150*i+k)/3 + 1); a.Err != nil || a.Result.Appended.Tail != want {
					t.Fatalf("append %d: %+v, want the tail %d", k, a, want)
				}
			}
		}
		checkNumbered(t, c, 300)
	})
}

// Without a leader, appends wait. The next leader gets them in their order.
func TestAppendAllIsHeldThroughAnElection(t *testing.T) {
	t.Parallel()
	inBubble(t, nil, func(t *testing.T, c *cluster) {
		f := c.follower()
		c.kill(c.leader())
		for i, a := range appendAll(t, c.nodes[f].Node, numbered(30, func(a *command.Append, _ int) *command.Append { return a })...) {
			if a.Err != nil || a.Result.Appended.Tail != event.Offset(i/3+1) {
				t.Fatalf("append %d: %+v", i, a)
			}
		}
	})
}

// While a result waits for a slow client, its appends do not count as pending. Otherwise a few such clients would stop
// all writes of the node.
func TestAppendAllDeliversResultsWithoutAdmission(t *testing.T) {
	t.Parallel()
	inBubble(t, func(_ string, c *Config) { c.MaxPending = 3 }, func(t *testing.T, c *cluster) {
		node := c.nodes[c.leader()]
		called := 0
		node.AppendAll(t.Context(), numbered(3, func(a *command.Append, _ int) *command.Append { return a }), func(results []AppendResult) {
			called += len(results)
			for _, a := range appendAll(t, node.Node, numbered(3, func(a *command.Append, _ int) *command.Append { return a })...) {
				if a.Err != nil {
					t.Errorf("append during an answer: %v", a.Err)
				}
			}
		})
		if called != 3 {
			t.Errorf("%d answers", called)
		}
		if commands, bytes := node.committer.admission.commands.Load(), node.committer.admission.bytes.Load(); commands != 0 || bytes != 0 {
			t.Errorf("%d commands and %d bytes are pending in the end", commands, bytes)
		}
	})
}

// If the leader is lost after it has committed, numbered appends are repeated and found to be written. For others the
// outcome is unknown. In both cases nothing is written twice.
func TestAppendAllWithoutResponse(t *testing.T) {
	t.Parallel()
	for _, produced := range []bool{true, false} {
		t.Run(fmt.Sprint("produced=", produced), func(t *testing.T) {
			inBubble(t, nil, func(t *testing.T, c *cluster) {
				old, node := c.leader(), c.nodes[c.follower()].Node
				release := stopResponses(c, `{"n":0}`)
				defer release()
				time.AfterFunc(4*time.Second, func() {
					release()
					c.fabric.Heal(raft.ServerAddress(c.nodes[old].id))
				})
				results := appendAll(t, node, numbered(30, func(a *command.Append, i int) *command.Append {
					if produced {
						return producing(a, "p", uint64(i/3))
					}
					return a
				})...)
				for i, a := range results {
					if produced && (a.Err != nil || !a.Result.Appended.Duplicate) || !produced && !errors.Is(a.Err, ErrOutcomeUnknown) {
						t.Errorf("append %d: %+v", i, a)
					}
				}
				time.Sleep(10 * time.Second)
				checkNumbered(t, c, 30)
			})
		})
	}
}

// A group has either all commands that were added together, or none of them.
func TestQueueKeepsCommandsTogether(t *testing.T) {
	t.Parallel()
	q := newQueue()
	encoded := command.Encode(nil, appendOf("r", `{"type":"RAW"}`))
	for _, n := range []int{1000, 3000, 200, 1, 900} {
		commands := make([][]byte, n)
		for i := range commands {
			commands[i] = encoded
		}
		queued, err := q.add(nil, false, commands...)
		if err != nil {
			t.Fatal(err)
		}
		for _, queuedCommand := range queued {
			if queuedCommand.group != queued[0].group && n <= command.MaxEntryCost/command.Cost(encoded) {
				t.Fatalf("%d commands were divided", n)
			}
		}
	}
	for g := q.take(); g != nil; g = q.take() {
		if len(g.commands) == 0 || g.cost > command.MaxEntryCost {
			t.Errorf("a group of %d commands costs %d", len(g.commands), g.cost)
		}
	}
}
