package fsm

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/projection"
)

// TestStateIsTheSameWheneverFlushed applies commands of all kinds to two nodes, and only one of them sometimes flushes.
// The results and the state hashes must be the same.
func TestStateIsTheSameWheneverFlushed(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m, flushing := open(t, ""), open(t, "")
		defer m.close(t)
		defer flushing.close(t)
		g := anyCommand{T: t, m: m}
		for range 80 {
			c := g.next()
			was, is := m.do(t, c), flushing.do(t, c)
			_, want := m.StateHash()
			if _, hash := flushing.StateHash(); hash != want || !reflect.DeepEqual(was, is) {
				t.Fatalf("%T %+v: %+v on one node, %+v on the other; state hashes %x and %x", c, c, was, is, want, hash)
			}
			if g.n(4) == 0 {
				if err := flushing.Flush(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// TestHalfAFlushIsNotSeen applies commands of all kinds to two nodes. One never flushes. The other writes its flushes a
// few keys at a time, and always clears its cache. Both must give the same results and the same answers to reads.
func TestHalfAFlushIsNotSeen(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m, half := open(t, ""), open(t, "")
		defer m.close(t)
		defer half.close(t)
		g := anyCommand{T: t, m: m}
		var rest []stored.Pair // of the flush under way
		for range 60 {
			c := g.next()
			was, is := m.do(t, c), half.do(t, c)
			_, want := m.StateHash()
			if _, hash := half.StateHash(); hash != want || !reflect.DeepEqual(was, is) {
				t.Fatalf("%T %+v: %+v on one node, %+v on the other; state hashes %x and %x", c, c, was, is, want, hash)
			}
			rest = half.flushSome(t, rest, g.n(12))
			if g.n(4) > 0 {
				continue
			}
			answers := half.answers(t)
			for what, want := range m.answers(t) {
				if got := answers[what]; got != want {
					t.Fatalf("after %T %+v, with %d keys to write, %s:\n%s\n%s", c, c, len(rest), what, want, got)
				}
			}
		}
	})
}

// flushSome writes the next n keys of a flush, or starts one, and clears the machine's cache.
func (m *machine) flushSome(t tb, rest []stored.Pair, n int) []stored.Pair {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(rest) == 0 {
		m.cut()
		l := &stored.LargeFlush{}
		w := stored.Writer{To: l, Packer: m.store.Packer}
		w.Overlay(m.frozen)
		rest = l.Pairs
	}
	n = min(n, len(rest))
	err := m.store.Update(func(txn *badger.Txn) error {
		for _, p := range rest[:n] {
			if p.Deleted {
				if err := txn.Delete(p.Key); err != nil {
					return err
				}
			} else if err := txn.Set(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	now := stored.NewStoreView(m.store)
	if rest = rest[n:]; len(rest) == 0 {
		m.frozen.Written = now
		m.drop()
	} else {
		m.latest.Retire()
		m.latest = now
	}
	m.cache, m.recent = newCache(), recentChunks{}
	return rest
}

// answers returns the answers of the machine's readers.
func (m *machine) answers(t *rapid.T) map[string]string {
	all := make(map[string]string)
	say := func(what string, v any, err error) { all[what] = fmt.Sprintf("%+v, %v", v, err) }
	for _, q := range []event.RunQuery{{}, {Ascending: true}, {ThreadID: "t"}, {Status: event.StatusRunning}, {Status: event.StatusWaiting}, {Holder: "h"}, {Prefix: "r"}} {
		runs, next, err := m.Runs(t.Context(), q)
		say(fmt.Sprintf("runs of %+v", q), fmt.Sprintf("%s %s", asJSON(runs), next), err)
		for _, r := range runs {
			page, err := m.Records(t.Context(), r.RunID, 0, 100, 1<<20)
			say("records of "+string(r.RunID), asJSON(page), err)
		}
	}
	view, err := m.Thread(t.Context(), "t", event.ThreadQuery{})
	say("thread", asJSON(view), err)
	threads, _, err := m.Threads(t.Context(), "", 0, "")
	say("threads", asJSON(threads), err)
	records, err := m.ThreadRecords(t.Context(), "t", event.ThreadCursor{}, 100, 1<<20)
	say("records of the thread", asJSON(records), err)
	fold, err := m.FoldThread(t.Context(), "t", "", projection.KindTranscript)
	for _, f := range fold.Folds {
		say("fold of the thread", string(f.AppendJSON(nil)), err)
	}
	for _, name := range []event.StreamName{"a", "b", "c"} {
		page, err := m.Messages(t.Context(), name, 0, 100, 1<<20)
		say("stream "+string(name), asJSON(page), err)
	}
	held, err := m.HolderRuns("h")
	say("runs of a holder", asJSON(held), err)
	changes, err := m.Changes(t.Context(), 0, 1000)
	say("changes", asJSON(changes), err)
	return all
}

func asJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(b)
}

// anyCommand draws commands with few names, so that they collide. It repeats some commands, as clients do.
type anyCommand struct {
	*rapid.T
	m    *machine
	past []event.Command
}

func (g *anyCommand) n(n int) int { return rapid.IntRange(0, n-1).Draw(g.T, "n") }

func (g *anyCommand) next() event.Command {
	if len(g.past) > 0 && g.n(4) == 0 {
		return g.past[len(g.past)-1-g.n(min(len(g.past), 8))]
	}
	families := []func() event.Command{g.events, g.events, g.run, g.lease, g.end, g.runStream, g.stream, g.stream, g.subscription, g.upkeep}
	c := families[g.n(len(families))]()
	g.past = append(g.past, c)
	return c
}

// of draws one of the values.
func of[T any](g *anyCommand, values ...T) T { return values[g.n(len(values))] }

func (g *anyCommand) key() event.IdempotencyKey { return event.IdempotencyKey{byte(g.n(3))} }
func (g *anyCommand) ms() *int64                { return of(g, nil, ptr(int64(0)), ptr(int64(20))) }

func (g *anyCommand) producer() *event.Producer {
	return of(g, nil, &event.Producer{ID: "p", Seq: uint64(g.n(3))}, &event.Producer{ID: "q", Epoch: uint64(g.n(2))})
}

// known draws a run with its epoch and tail. The run does not have to exist.
func (g *anyCommand) known() (event.RunID, event.Epoch, event.Offset) {
	id := event.RunID(fmt.Sprint("r", g.m.Applied()/20, g.n(2))) // ids of deleted runs stay used
	r, err := g.m.Run(g.Context(), id)
	if err != nil {
		return id, 0, 0
	}
	return id, r.Epoch, r.Tail
}

func (g *anyCommand) events() event.Command {
	id, epoch, _ := g.known()
	c := batch(g, id, of(g,
		started, `{"type":"RUN_STARTED","threadId":"t"}`, answers("resolved", "i"), finished, asks("i"), `{"type":"RUN_ERROR","message":"e"}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`, `{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"n"}`,
	))
	c.Producer = g.producer()
	if epoch > 0 {
		c.Epoch = &epoch
	}
	return c
}

func (g *anyCommand) run() event.Command {
	id, _, _ := g.known()
	return of[event.Command](g,
		event.CreateRun{Run: id, Thread: "t", Grammar: event.GrammarLenient, Holder: of[event.HolderID](g, "", "h", "g"), LeaseMs: 1000,
			TakeoverMs: g.ms(), RetainMs: g.ms(), Key: g.key(), Started: of(g, nil, ptr(ev(g, started)))},
		event.CreateRun{Run: id, Thread: "t", Holder: "h", LeaseMs: 1000, TakeoverMs: g.ms(), Key: g.key()},
		event.PatchRun{Run: id, Patch: []byte(`{"a":1}`), Retain: of(g, nil, &event.RetainPatch{Ms: g.ms()})},
		event.DeleteRun{Run: id},
		event.DeleteThread{Thread: "t"},
	)
}

func (g *anyCommand) lease() event.Command {
	id, epoch, tail := g.known()
	return of[event.Command](g,
		event.AcquireLease{Run: id, Holder: of[event.HolderID](g, "h", "g"), LeaseMs: 1000, Key: g.key(), Steal: g.n(2) == 0},
		event.ReviveLease{Run: id, Epoch: epoch, LeaseMs: int64(g.n(3) * 500)},
		event.ReleaseLease{Run: id, Epoch: epoch, TakeoverMs: g.ms()},
		event.LapseLease{Run: id, Epoch: epoch, Tail: tail},
		event.AcquireLock{Name: "l", Holder: of[event.HolderID](g, "h", "g"), LeaseMs: 1000, Key: g.key()},
		event.ReleaseLock{Name: "l", Epoch: event.Epoch(1 + g.n(3))},
	)
}

func (g *anyCommand) end() event.Command {
	id, epoch, tail := g.known()
	return of[event.Command](g,
		event.CancelRun{Run: id, WithinMs: 10},
		event.EnforceCancel{Run: id, Epoch: epoch, Tail: tail, MaxBytes: 4096},
		event.ExpireRun{Run: id, Epoch: epoch, Tail: tail, MaxBytes: 4096},
	)
}

func (g *anyCommand) runStream() event.Command {
	id, _, _ := g.known()
	messages := event.RunMessages{Events: []event.Event{ev(g, of(g, started, `{"type":"CUSTOM","name":"n","value":1}`, finished))}}
	if g.n(2) == 0 {
		messages.Seqs = []uint64{uint64(g.n(9))}
	}
	return of[event.Command](g,
		&event.OpenRunStream{Run: id, Thread: "t", Holder: of[event.HolderID](g, "", "h"), LeaseMs: 1000, TakeoverMs: g.ms(), Key: g.key(), Records: g.n(2) == 0},
		&event.OpenRunStream{Run: id, Thread: "t", Messages: messages},
		&event.AppendRunStream{Run: id, Holder: "h", Messages: messages, Producer: g.producer()},
		&event.AppendRunStream{Run: id, Holder: "h", Close: true},
	)
}

func (g *anyCommand) stream() event.Command {
	name, one := of[event.StreamName](g, "a", "b", "c"), [][]byte{[]byte("1")}
	s, _ := g.m.Stream(g.Context(), name)
	return of[event.Command](g,
		&event.CreateStream{Name: name, ContentType: event.JSONContentType, Key: g.key(), Messages: one, TTLSeconds: of(g, nil, ptr(int64(0)))},
		&event.CreateStream{Name: name, Fork: &event.Fork{Source: of[event.StreamName](g, "a", "b")}},
		&event.AppendStream{Name: name, ContentType: event.JSONContentType, Messages: one, Producer: g.producer(), Close: g.n(4) == 0},
		event.TouchStream{Name: name, Generation: s.Generation},
		event.ExpireStream{Name: name, Generation: s.Generation},
		event.DeleteStream{Name: name},
	)
}

func (g *anyCommand) subscription() event.Command {
	s, _ := g.m.Subscription(g.Context(), "u")
	return of[event.Command](g,
		&event.Subscribe{ID: "u", Key: g.key(), Config: event.SubscriptionConfig{Type: event.SubscriptionWebhook, Pattern: "*", URL: "http://h", LeaseMs: 20}},
		&event.Subscribe{ID: "u", Config: event.SubscriptionConfig{Type: event.SubscriptionPullWake, Streams: []event.StreamName{"a"}, WakeStream: "b", LeaseMs: 20}},
		&event.LinkStreams{ID: "u", Add: []event.StreamName{"c"}, Remove: []event.StreamName{"a"}},
		event.ClaimWake{ID: "u", Worker: "w"},
		&event.AckWake{ID: "u", Generation: s.Generation, WakeID: s.WakeID, Acks: []event.Ack{{Stream: "a", Offset: event.Offset(g.n(3))}}, Done: g.n(2) == 0},
		event.LapseWake{ID: "u", Generation: s.Generation},
		event.Unsubscribe{ID: "u"},
	)
}

func (g *anyCommand) upkeep() event.Command {
	id, _, _ := g.known()
	return of[event.Command](g,
		event.SetRetention{Retention: event.Retention{MaxAgeMs: g.ms(), MaxRuns: of(g, nil, ptr(int64(1)))}},
		event.PurgeRun{Run: id, Newer: uint64(g.n(3))},
		event.SetMember{ClusterMember: event.ClusterMember{ID: of(g, "n1", "n2")}},
		event.DropMember{ID: "n1"},
	)
}
