package lease

import (
	"container/list"
	"slices"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/places"
)

// promiseTime is how long picked runs are kept for a claim. If its command is not applied by then, others can get them.
const promiseTime = 2 * time.Second

// Waiter is a claim that the leader knows.
type Waiter struct {
	claim   event.Claim
	host    hostID
	present []*presence   // nil after [Claims.Leave]
	inLine  *list.Element // nil: it waits no longer
	done    chan struct{}
	picks   []event.Pick
	expired []event.Pick        // those of the picks that are takeovers
	kept    map[*offer]struct{} // the picked runs that have not changed since
	until   time.Duration       // how long they are kept
	// reserved counts the runs that are being created for it: see [Claims.Reserve].
	reserved int
}

// Claim returns what was asked for.
func (w *Waiter) Claim() event.Claim { return w.claim }

// Expired returns the picks that would take over an expired lease. Its host can still be at work.
func (w *Waiter) Expired() []event.Pick { return w.expired }

// Done is closed when the claim has picks or new runs, or when it was withdrawn or repeated.
func (w *Waiter) Done() <-chan struct{} { return w.done }

// Claims decides which claim gets which run. It belongs to a [Lessor], and is no safer for concurrent use.
//
// Its picks are only a choice: the state machine checks them again. They are kept for the claim meanwhile, so that two
// claims never compete in the log.
type Claims struct {
	board   *board
	excuses *excuses
	lines   map[event.AgentName]*list.List // of waiters, in order of arrival
	open    map[event.IdempotencyKey]*Waiter
	dealt   map[*Waiter]struct{} // those for which runs are kept
}

func newClaims(b *board, e *excuses) *Claims {
	return &Claims{
		board: b, excuses: e, lines: make(map[event.AgentName]*list.List),
		open: make(map[event.IdempotencyKey]*Waiter), dealt: make(map[*Waiter]struct{}),
	}
}

// Enter begins a claim. The caller must call Leave. A repetition gets the runs of the earlier attempt, and ends that attempt
// if it still waits.
func (cs *Claims) Enter(c event.Claim) *Waiter {
	w := &Waiter{claim: c, host: hostOf(&c), done: make(chan struct{})}
	if cs.excuses.holders[host{c.Agent, w.host}] == nil {
		cs.board.recognize(w)
		cs.deal()
	}
	w.present = cs.excuses.arrive(&c)
	again := slices.Clone(cs.board.byKey[c.Key])
	if earlier := cs.open[c.Key]; earlier != nil {
		cs.stopWaiting(earlier)
		for o := range earlier.kept {
			again = append(again, o)
		}
	}
	slices.SortFunc(again, func(a, b *offer) int { return a.rank.compare(b.rank) })
	for _, o := range again {
		if c.Covers(o.thread(), o.item.id) {
			w.pick(o)
		}
	}
	if c.Leaves {
		cs.dismiss(c.Agent)
	}
	if len(w.picks) > 0 || w.hasLeft() {
		close(w.done)
		return w
	}
	if cs.lines[c.Agent] == nil {
		cs.lines[c.Agent] = list.New()
	}
	cs.open[c.Key], w.inLine = w, cs.lines[c.Agent].PushBack(w)
	cs.dealTo(c.Agent, w.inLine, true) // the others in the line can take none of the ready runs
	return w
}

// hasLeft reports whether the host of an open claim has said that it takes no more runs. That can overtake the claim.
func (w *Waiter) hasLeft() bool {
	return slices.ContainsFunc(w.present, func(p *presence) bool { return p.left })
}

// dismiss ends the waits of hosts that have left. A node or a proxy can keep a claim open after its host has aborted it.
func (cs *Claims) dismiss(agent event.AgentName) {
	if cs.lines[agent] == nil {
		return
	}
	for e := cs.lines[agent].Front(); e != nil; {
		w := e.Value.(*Waiter)
		if e = e.Next(); w.hasLeft() {
			cs.stopWaiting(w)
		}
	}
}

// Leave ends a claim, and returns its picks.
func (cs *Claims) Leave(w *Waiter) []event.Pick {
	if len(w.picks) > 0 {
		cs.excuses.noteWork(w.present)
	}
	cs.excuses.depart(w.present, ms(w.claim.LeaseMs))
	w.present = nil
	cs.stopWaiting(w)
	return w.picks
}

// Withdraw says that the claim with this key takes no more runs. Those that are kept for it go to others.
func (cs *Claims) Withdraw(key event.IdempotencyKey) {
	if w := cs.open[key]; w != nil {
		cs.stopWaiting(w)
		cs.putBack(w)
		cs.deal()
	}
}

// HasRuns reports whether the claim with this key has got leases.
func (cs *Claims) HasRuns(key event.IdempotencyKey) bool { return len(cs.board.byKey[key]) > 0 }

// Reserve chooses a waiting claim for a run that is about to be created, or returns nil. It takes only claims whose
// credential was checked at the log entry keysChanged or later. The claim gets no picks until [Claims.Settle].
//
// The run passes no older one, because a claim waits only while it can take none of the ready runs. An agent with a
// concurrency gets only picks, because those count in its places at once.
func (cs *Claims) Reserve(c *event.CreateRun, keysChanged uint64) (chosen *Waiter) {
	line, settings := cs.lines[c.Agent], cs.board.settings.Of(c.Agent)
	if line == nil || settings.Paused || settings.Concurrency > 0 {
		return nil
	}
	for e := line.Front(); e != nil && (chosen == nil || chosen.reserved > 0); e = e.Next() {
		w := e.Value.(*Waiter)
		hasTurn := w.reserved < w.claim.Max && (chosen == nil || w.reserved < chosen.reserved)
		if hasTurn && w.claim.Checked >= max(keysChanged, 1) && w.claim.Covers(c.Thread, c.Run) {
			chosen = w
		}
	}
	if chosen != nil {
		chosen.reserved++
	}
	return chosen
}

// Settle ends the reservations of a claim. Unless it is over, it waits again at its old place in the line.
func (cs *Claims) Settle(w *Waiter, over bool) {
	if w.reserved = 0; over {
		cs.stopWaiting(w)
	} else if w.inLine != nil {
		cs.board.stirred[w.claim.Agent] = struct{}{}
		cs.deal()
	}
}

func (w *Waiter) pick(o *offer) {
	p := event.Pick{Run: o.item.id, Epoch: o.item.epoch, Company: int(max(0, o.company))}
	w.picks = append(w.picks, p)
	if o.item.state == event.LeaseStateLapsed && o.lease.key != w.claim.Key { // a repetition keeps the epoch
		w.expired = append(w.expired, p)
	}
}

func (cs *Claims) stopWaiting(w *Waiter) {
	if w.inLine == nil {
		return
	}
	line := cs.lines[w.claim.Agent]
	if line.Remove(w.inLine); line.Len() == 0 {
		delete(cs.lines, w.claim.Agent)
	}
	w.inLine = nil
	close(w.done)
	cs.forget(w)
}

// forget drops a claim that waits no longer, if no run is kept for it.
func (cs *Claims) forget(w *Waiter) {
	if len(w.kept) > 0 {
		return
	}
	delete(cs.dealt, w)
	if cs.open[w.claim.Key] == w {
		delete(cs.open, w.claim.Key)
	}
}

// deal gives the runs that have become ready to the waiting claims. The claim of a paused or cut-off host can still wait.
// So a run goes back to the holder whose lease has expired only if no other claim takes it.
func (cs *Claims) deal() {
	for agent := range cs.board.stirred {
		for _, back := range [...]bool{false, true} {
			if line := cs.lines[agent]; line != nil {
				cs.dealTo(agent, line.Front(), back)
			}
		}
	}
	clear(cs.board.stirred)
}

// hand is a waiting claim while deal distributes runs.
type hand struct {
	*Waiter
	search *search
}

// handOf begins the search of a claim. With back, it may get the runs on which the lease of its holder has expired.
func (cs *Claims) handOf(w *Waiter, back bool) hand {
	c := &w.claim
	return hand{w, cs.board.search(c.Agent, c.Reach, func(o *offer) bool {
		return (back || o.lease == nil || o.lease.holder != c.Holder) && cs.board.holders.admits(w.host, o.suspicion()) &&
			!o.refusers().Has(c.Instance)
	})}
}

// dealTo gives one run to each claim from first on, then a second one, and so on. It does not look at the rest of the line
// when no run is left.
func (cs *Claims) dealTo(agent event.AgentName, first *list.Element, back bool) {
	var served []hand
	left := cs.board.search(agent, everything, anyRun)
	for e := first; e != nil && left.first() != nil; e = e.Next() {
		if w := e.Value.(*Waiter); w.wantsMore() {
			if h := cs.handOf(w, back); cs.draw(h) {
				served = append(served, h)
			}
		}
	}
	for more := slices.Clone(served); len(more) > 0; {
		more = slices.DeleteFunc(more, func(h hand) bool { return !h.wantsMore() || !cs.draw(h) })
	}
	for _, h := range served { // only now may the trees change
		for o := range h.kept {
			cs.board.unfile(o, places.OnHost)
		}
		h.until, cs.dealt[h.Waiter] = cs.excuses.now()+promiseTime, struct{}{}
		cs.stopWaiting(h.Waiter)
	}
}

func (w *Waiter) wantsMore() bool { return len(w.picks) < w.claim.Max && w.reserved == 0 }

// draw promises one more run to a claim. It reports whether there was one.
func (cs *Claims) draw(h hand) bool {
	o := h.search.first()
	if o == nil {
		return false
	}
	if h.kept == nil {
		h.kept = make(map[*offer]struct{})
	}
	o.promised, h.kept[o] = h.Waiter, struct{}{}
	h.pick(o)
	cs.board.holders.add(h.host, o, o.suspicion())
	cs.board.count(o, places.OnHost)
	cs.board.turns.of(o.agent()).serve(event.Tenant(o.name))
	if o.needsPlace() {
		cs.board.limitOf(o).placed++ // unfile reviews the limit
	}
	return true
}

// free ends the promise of a run.
func (cs *Claims) free(o *offer) {
	w := o.promised
	if w == nil {
		return
	}
	o.promised = nil
	delete(w.kept, o)
	cs.forget(w)
	cs.board.leaveHolder(w.host, o)
	if o.needsPlace() {
		cs.board.place(o, -1)
	}
}

// putBack makes the runs that are kept for a claim ready again.
func (cs *Claims) putBack(w *Waiter) {
	for o := range w.kept {
		cs.free(o)
		cs.board.file(o)
	}
}

// expire puts back the runs of claims whose command has not come.
func (cs *Claims) expire(now time.Duration) {
	for w := range cs.dealt {
		if w.until <= now {
			cs.putBack(w)
		}
	}
}
