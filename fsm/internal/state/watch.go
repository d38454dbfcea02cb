package state

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/event"
)

// This file wakes the readers that wait for a change. A "follower" is such a reader, for example a live tail, and not a follower
// in Raft. It can watch a run, and under special names also a thread, a stream, a lock and more: see [WatchedLock]. If one name
// has many followers, they are woken in batches: see [group].

// Watch wakes a follower of one run. The signal contains no data, and the follower reads from its own offset. So a
// missed or repeated signal does no harm. Create the watch before you read.
type Watch struct {
	c        chan struct{}
	owner    *Watches
	topic    *topic
	position int                   // in topic.watches; -1 after Close
	group    atomic.Pointer[group] // it was woken with this group, and its follower has not called C since then
}

// C returns a channel that gets a signal after an append to the run, its creation or deletion, and after a restore. A
// follower calls C before each read. So this call also says that the follower is running.
func (w *Watch) C() <-chan struct{} {
	w.leaveGroup()
	return w.c
}

// Version returns a number that grows with each change. It grows after the change is visible to readers, and before the
// signal.
func (w *Watch) Version() uint64 { return w.topic.version.Load() }

// Close ends the watch. The channel stays open and gets no more signals.
func (w *Watch) Close() {
	w.owner.remove(w)
	w.leaveGroup()
}

func (w *Watch) signal() {
	select {
	case w.c <- struct{}{}:
	default: // a signal is already waiting
	}
}

func (w *Watch) leaveGroup() {
	if w.group.Load() == nil { // almost always
		return
	}
	if g := w.group.Swap(nil); g != nil {
		g.leave()
	}
}

// Watches contains all watches. Apply wakes them after each entry, without the state's lock.
type Watches struct {
	mu      sync.Mutex
	topics  map[event.RunID]*topic
	version uint64 // the highest version of all topics
	threads int    // the number of watches for threads
	wakers  sync.WaitGroup
}

// topic contains the watches with the same name.
type topic struct {
	name    event.RunID
	version atomic.Uint64
	watches []*Watch    // in no order
	waking  bool        // a goroutine wakes them in groups
	again   bool        // there was another change meanwhile
	delayed *time.Timer // wakes them for the changes since their last signal. nil: there are none
}

// Watch returns a watch for that name. Nothing with that name has to exist yet.
func (ws *Watches) Watch(name event.RunID) *Watch {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	t := ws.topics[name]
	if t == nil {
		if ws.topics == nil {
			ws.topics = make(map[event.RunID]*topic)
		}
		t = &topic{name: name}
		ws.version++
		t.version.Store(ws.version)
		ws.topics[name] = t
	}
	w := &Watch{c: make(chan struct{}, 1), owner: ws, topic: t, position: len(t.watches)}
	t.watches = append(t.watches, w)
	if isThread(name) {
		ws.threads++
	}
	return w
}

func (ws *Watches) remove(w *Watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	t := w.topic
	if w.position < 0 {
		return // it was already closed
	}
	// Move the last watch into the gap.
	last := len(t.watches) - 1
	t.watches[w.position] = t.watches[last]
	t.watches[w.position].position = w.position
	t.watches[last] = nil
	t.watches = t.watches[:last]
	w.position = -1
	if isThread(t.name) {
		ws.threads--
	}
	if last == 0 {
		t.cancelDelay()
		delete(ws.topics, t.name)
	}
}

// WakeList says whose watches must be woken after an entry.
type WakeList struct {
	Names   []event.RunID // of runs, or from functions such as [WatchedLock]
	Threads []event.ThreadID
	Changes bool // the cluster's change feed has new messages
	// Delayed has the runs that have got only step records. Their watches are woken within [stepRecordDelay].
	Delayed []ThreadRun
}

// ThreadRun names a run and its thread.
type ThreadRun struct {
	Thread event.ThreadID
	Run    event.RunID
}

// stepRecordDelay is how long a step record waits for another event, so that both go to the readers together. Readers do not
// get its content, and a separate write to each of them would cost more than the step itself.
const stepRecordDelay = 100 * time.Millisecond

// Wake wakes the watches of the list.
func (ws *Watches) Wake(list WakeList) {
	// Threads needs no test, because a thread is listed only together with one of its runs in Names.
	if len(list.Names) == 0 && len(list.Delayed) == 0 && !list.Changes {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(ws.topics) == 0 {
		return
	}
	for _, r := range list.Delayed {
		ws.delay(ws.topics[r.Run])
		if ws.threads > 0 {
			ws.delay(ws.topics[WatchedThread(r.Thread)])
		}
	}
	for _, id := range list.Names {
		ws.changed(ws.topics[id])
	}
	if ws.threads > 0 {
		for _, id := range list.Threads {
			ws.changed(ws.topics[WatchedThread(id)])
		}
	}
	if list.Changes {
		ws.changed(ws.topics[WatchedChanges])
	}
}

// delay wakes the watches of a topic after stepRecordDelay, unless another change wakes them before. t can be nil. The
// caller must hold mu.
func (ws *Watches) delay(t *topic) {
	if t == nil {
		return
	}
	ws.version++
	t.version.Store(ws.version)
	if t.delayed != nil {
		return
	}
	t.delayed = time.AfterFunc(stepRecordDelay, func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		if t.delayed != nil { // it can be cancelled while this function waits for the lock
			ws.changed(t)
		}
	})
}

func (t *topic) cancelDelay() {
	if t.delayed != nil {
		t.delayed.Stop()
		t.delayed = nil
	}
}

// changed wakes the watches of a topic. If there are many, another goroutine does this, because Apply must not wait. t
// can be nil. The caller must hold mu.
func (ws *Watches) changed(t *topic) {
	if t == nil {
		return
	}
	ws.version++
	t.version.Store(ws.version)
	t.cancelDelay()
	if len(t.watches) <= groupSize && !t.waking {
		for _, w := range t.watches {
			w.signal()
		}
		return
	}
	// If a goroutine is already waking this topic, again makes it do one more round.
	if t.again = true; !t.waking {
		t.waking = true
		ws.wakers.Go(func() { ws.wakeInGroups(t) })
	}
}

// A group is a limited number of followers that are woken at the same time. The next group is woken when all of them are
// running. Without groups, thousands of followers would be ready to run at once, and every other request would wait
// behind them for a processor.
type group struct {
	busy atomic.Int32
	done chan struct{}
}

const (
	groupSize = 64
	// groupTime limits the wait for a group, because some followers have slow clients.
	groupTime = 5 * time.Millisecond
)

func (g *group) leave() {
	if g.busy.Add(-1) == 0 {
		g.done <- struct{}{}
	}
}

// wakeInGroups wakes the watches of a topic until there was no change meanwhile.
func (ws *Watches) wakeInGroups(t *topic) {
	limit := time.NewTimer(groupTime)
	defer limit.Stop()
	var all []*Watch
	for {
		ws.mu.Lock()
		if !t.again {
			t.waking = false
			ws.mu.Unlock()
			return
		}
		t.again = false
		all = append(all[:0], t.watches...)
		ws.mu.Unlock()
		for some := range slices.Chunk(all, groupSize) {
			wakeGroup(some, limit)
		}
		clear(all)
	}
}

// wakeGroup signals some watches. It waits until each follower has called [Watch.C] or [Watch.Close], or groupTime is over.
func wakeGroup(some []*Watch, limit *time.Timer) {
	g := &group{done: make(chan struct{}, 1)}
	g.busy.Store(1) // counts this function too, so that the group is not done before all are signalled
	for _, w := range some {
		g.busy.Add(1)
		if !w.group.CompareAndSwap(nil, g) { // its follower is still busy with an earlier change
			g.busy.Add(-1)
		}
		w.signal()
	}
	limit.Reset(groupTime)
	g.leave()
	select {
	case <-g.done:
	case <-limit.C:
	}
}

// WakeAll wakes all watches, because the state was replaced or the machine closes.
func (ws *Watches) WakeAll() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, t := range ws.topics {
		ws.changed(t)
	}
}

// Wait returns when the goroutines that wake followers have ended.
func (ws *Watches) Wait() { ws.wakers.Wait() }

// Things other than runs are watched under names that no run can have: they begin with a control character, a different
// one for each kind.

// WatchedLock returns the name under which a lock is watched.
func WatchedLock(name event.LockName) event.RunID { return "\x00" + event.RunID(name) }

// WatchedThread returns the name under which a thread is watched.
func WatchedThread(id event.ThreadID) event.RunID { return "\x01" + event.RunID(id) }

// WatchedStream returns the name under which a plain stream is watched.
func WatchedStream(name event.StreamName) event.RunID { return "\x03" + event.RunID(name) }

// WatchedHolder returns the name under which the cancels of a holder's runs are watched.
func WatchedHolder(id event.HolderID) event.RunID { return "\x05" + event.RunID(id) }

// WatchedWaits returns the name under which the queue and the calls of a thread are watched.
func WatchedWaits(id event.ThreadID) event.RunID { return "\x06" + event.RunID(id) }

// The names under which the stream of changes and all subscriptions are watched.
const (
	WatchedChanges       event.RunID = "\x02"
	WatchedSubscriptions event.RunID = "\x04"
)

// isThread reports whether the name comes from [WatchedThread].
func isThread(id event.RunID) bool { return len(id) > 0 && id[0] == 1 }
