package fsm

import (
	"fmt"
	"time"

	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/fsm/upkeep"
	"github.com/runlog/runlog/internal/watchdog"
)

// flusher is the only goroutine that writes to Badger. Its main job is to write overlays, which hold the changes that
// are only in memory so far. Apply writes to the active overlay. A cut freezes that one, and the flusher writes it.
//
// Between flushes, it does local maintenance (package upkeep), such as merging segments and removing the rest of deleted
// runs. It also runs the tasks of other goroutines that need to write to Badger, such as storing a checkpoint.
type flusher struct {
	state       *state.State
	cfg         *Config
	metrics     *metrics
	flushes     *waitIndex // wakes the callers that wait for flushes
	ended       upkeep.EndedIndex
	maintenance *upkeep.Chores // of the current store. Only the tasks that run on this goroutine may use it

	flushRequests chan struct{} // capacity 1: requests a flush now
	quit          chan struct{}
	stopped       chan struct{}
}

// maintenancePerFlush is how often the flusher does maintenance in one Config.FlushInterval.
const maintenancePerFlush = 10

// idleRoundsBeforeRest is the number of rounds of maintenance without work after which the flusher makes only one in each
// Config.FlushInterval. So an idle node wakes less often. The rounds also record the size of Badger's MANIFEST file, once it
// has been the same for several of them. This number leaves enough fast rounds for that.
const idleRoundsBeforeRest = 4 * maintenancePerFlush

func newMaintenance(f *flusher) *upkeep.Chores {
	s := f.state
	return upkeep.New(upkeep.Host{
		Store: s.Store, Log: f.cfg.Logger, Every: max(f.cfg.FlushInterval/maintenancePerFlush, time.Millisecond),
		Flushed: s.FlushedIndex, RenewView: s.RenewView, Fatal: s.Fatal,
		Level: s.Level, Ended: &f.ended, Merged: f.metrics.merged,
	})
}

// start starts writing to the state's current store.
func (f *flusher) start() {
	f.quit = make(chan struct{})
	f.stopped = make(chan struct{})
	go f.run(f.state.Store)
}

// stop flushes everything that was applied and waits for the goroutine. It is safe to call twice.
func (f *flusher) stop() {
	select {
	case <-f.quit:
	default:
		close(f.quit)
	}
	<-f.stopped
}

// requestFlush requests a flush now instead of at the next tick.
func (f *flusher) requestFlush() {
	select {
	case f.flushRequests <- struct{}{}:
	default: // already requested
	}
}

func (f *flusher) run(st *stored.Store) {
	defer close(f.stopped)
	tick := time.NewTicker(f.cfg.FlushInterval)
	defer tick.Stop()
	maintenance := newMaintenance(f)
	f.maintenance = maintenance
	maintenanceTick := time.NewTicker(maintenance.Every)
	defer maintenanceTick.Stop()
	defer maintenance.Stop()
	age := 0  // of the active overlay, in intervals
	idle := 0 // rounds of maintenance in a row without work
	flush := func() {
		age = 0
		tick.Reset(f.cfg.FlushInterval)
		maintenance.NoteFlushed(f.flush())
	}
	for {
		select {
		case <-f.quit:
			// An overlay can be frozen already, with newer changes in the active one. So flush until nothing is left.
			for f.flush() != nil {
			}
			return
		case <-f.flushRequests:
			flush()
		case <-tick.C:
			if age++; f.due(age) {
				flush()
			} else {
				maintenance.NoteLoad() // changes are waiting, so maintenance counts the node as busy
			}
		case <-maintenanceTick.C:
			// Maintenance is frequent while it has work. After many idle rounds its ticker slows down, until there is work again.
			if maintenance.Work() {
				if idle >= idleRoundsBeforeRest {
					maintenanceTick.Reset(maintenance.Every)
				}
				idle = 0
			} else if idle++; idle == idleRoundsBeforeRest {
				maintenanceTick.Reset(f.cfg.FlushInterval)
			}
			if err := f.state.StopIfDamaged(st.NoteManifest()); err != nil {
				f.cfg.Logger.Warn("cannot note the size of the MANIFEST", "error", err)
			}
		case t := <-f.state.Tasks:
			if err := t.Run(st); err != nil {
				f.state.Fatal(fmt.Errorf("fsm: local upkeep: %w", err))
				return
			}
		}
	}
}

// due reports whether the active overlay must be written at this age, which counts flush intervals. An overlay with changes
// of many runs waits for several intervals, because each flush writes keys for each of these runs.
func (f *flusher) due(age int) bool {
	f.state.Mu.RLock()
	defer f.state.Mu.RUnlock()
	return age >= f.state.Active.Intervals()
}

// flush writes one overlay and returns it, or returns nil if there is none. If the write fails or takes longer than
// cfg.FlushTimeout, the machine stops.
func (f *flusher) flush() *stored.Overlay {
	s := f.state
	s.Mu.Lock()
	if s.Frozen == nil && s.Stopped == nil && s.Active.Dirty(s.Flushed) {
		s.Cut()
	}
	o, stopped := s.Frozen, s.Stopped != nil
	s.Mu.Unlock()
	if o == nil || stopped {
		return nil
	}
	start := time.Now()
	hung := watchdog.New(f.cfg.FlushTimeout, func() {
		s.Fatal(fmt.Errorf("fsm: a flush has taken more than %s: the disk hangs", f.cfg.FlushTimeout))
	})
	hung.Start()
	if f.cfg.beforeWrite != nil {
		f.cfg.beforeWrite()
	}
	names, err := f.write(o, hung.Start)
	hung.Stop()
	if err != nil {
		s.Fatal(fmt.Errorf("fsm: flush up to index %d: %w", o.Meta.Index, err))
		return nil
	}
	if took := time.Since(start); took > f.cfg.FlushTimeout/10 {
		f.cfg.Logger.Warn("a flush was slow", "took", took.Round(time.Millisecond), "bytes", o.Bytes, "keys", o.Keys)
	}
	f.metrics.flushed(start, o)
	// Badger has the changes now, so the frozen overlay is dropped. Apply may be waiting for that.
	s.Mu.Lock()
	s.Drop(names)
	s.Changed.Broadcast()
	s.Mu.Unlock()
	f.flushes.set(o.Meta.Index)
	return o
}

// write writes the frozen overlay. It returns the new index of the runs and threads that Badger has, which includes those of the
// overlay. It calls alive whenever it has made progress, which restarts the watchdog for a hanging disk.
func (f *flusher) write(o *stored.Overlay, alive func()) (names stored.NameIndex, err error) {
	if err := f.state.Store.Write(o, alive); err != nil {
		return names, err
	}
	alive()
	if names, err = f.state.WrittenNames(o); err != nil {
		o.Written.Retire() // releases the view of Badger that Write has opened
	}
	return names, err
}
