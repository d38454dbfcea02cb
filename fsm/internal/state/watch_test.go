package state

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/event"
)

// Every follower sees the last change, however many there are. Some of them are slow, and some leave while others are
// woken.
func TestWatchManyFollowers(t *testing.T) {
	t.Parallel()
	var ws Watches
	var tail atomic.Int64
	const events, followers = 300, 5*groupSize + 7
	var all, begun sync.WaitGroup
	slow := make(chan struct{}) // blocks slow followers until the last event
	for i := range followers {
		begun.Add(1)
		all.Go(func() {
			w := ws.Watch("r")
			defer w.Close()
			begun.Done()
			for seen, last := int64(0), uint64(0); ; {
				changed := w.C()
				version := w.Version()
				now := tail.Load()
				if now < seen || version < last {
					t.Errorf("version %d after %d, event %d after %d", version, last, now, seen)
				}
				seen, last = now, version
				switch {
				case now == events, i%10 == 3 && now > events/2:
					return
				case i%50 == 7:
					<-slow
				}
				<-changed
			}
		})
	}
	begun.Wait()
	for range events {
		tail.Add(1)
		ws.Wake(WakeList{Names: []event.RunID{"r", "other"}})
	}
	close(slow)
	all.Wait()
	ws.wakers.Wait()
	if len(ws.topics) != 0 {
		t.Errorf("%d topics are left", len(ws.topics))
	}
}

// Closing a watch twice removes it once. The other watches of the run stay.
func TestWatchClose(t *testing.T) {
	t.Parallel()
	var ws Watches
	a, b, c := ws.Watch("r"), ws.Watch("r"), ws.Watch(WatchedThread("t"))
	a.Close()
	a.Close()
	ws.Wake(WakeList{Names: []event.RunID{"r"}, Threads: []event.ThreadID{"t"}})
	for name, w := range map[string]*Watch{"run": b, "thread": c} {
		select {
		case <-w.C():
		default:
			t.Errorf("the watch of the %s was not woken", name)
		}
	}
	if len(a.c) != 0 || ws.threads != 1 {
		t.Error("a closed watch was woken, or another one was removed")
	}
	b.Close()
	c.Close()
	if len(ws.topics) != 0 || ws.threads != 0 {
		t.Errorf("%d topics are left", len(ws.topics))
	}
}
