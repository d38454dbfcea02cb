package read

import (
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/internal/state"
	"github.com/runlog/runlog/fsm/stored"
)

// storedInterrupts returns the wanted interrupts of a thread at one moment, sorted. Without a thread, it returns those of all.
// It reads no runs. onlyPending says that no interrupt with a decision is wanted.
func storedInterrupts(s *state.State, thread event.ThreadID, onlyPending bool, wanted func(*stored.Interrupt) bool) ([]*stored.Interrupt, error) {
	if thread != "" {
		return threadInterrupts(s, thread, wanted)
	}
	// The overlays have the changes that are not in Badger yet. They replace what the scan of Badger finds. A nil interrupt
	// was removed.
	changed := make(map[stored.InterruptKey]*stored.Interrupt)
	var view *stored.View
	scan := stored.ScanAllInterrupts
	err := s.Lookup(func() error {
		// The oldest overlay comes first, so that the newest change wins. Lookup holds the state's lock.
		for _, o := range slices.Backward(s.Overlays()) {
			for thread, of := range o.Interrupts {
				for id, i := range of {
					changed[stored.InterruptKey{Thread: thread, ID: id}] = i
				}
			}
		}
		view = s.View()
		if onlyPending {
			scan = pendingScan(&s.Cache.Pending)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	list := slices.DeleteFunc(slices.Collect(maps.Values(changed)), func(i *stored.Interrupt) bool { return i == nil || !wanted(i) })
	err = scan(view.Txn, func(key stored.InterruptKey, i *stored.Interrupt) {
		if _, outdated := changed[key]; !outdated && wanted(i) {
			list = append(list, i)
		}
	})
	slices.SortFunc(list, state.CompareInterrupts)
	return list, err
}

// threadInterrupts returns the wanted interrupts of one thread, sorted.
func threadInterrupts(s *state.State, thread event.ThreadID, wanted func(*stored.Interrupt) bool) ([]*stored.Interrupt, error) {
	var all map[stored.Fingerprint]*stored.Interrupt
	err := s.Lookup(func() error {
		head, err := s.FindThread(thread)
		if err == nil {
			all, err = s.LoadInterrupts(&head, thread)
		}
		return err
	})
	list := slices.DeleteFunc(slices.Collect(maps.Values(all)), func(i *stored.Interrupt) bool { return !wanted(i) })
	slices.SortFunc(list, state.CompareInterrupts)
	return list, err
}

// pendingScan returns a function like [stored.ScanAllInterrupts] that yields only pending interrupts, from the cache if that is
// filled. The caller must hold the state's lock, so that the cache matches its view of Badger. It must then call the function,
// because it may have got the duty to fill the cache.
func pendingScan(cache *state.PendingInterrupts) func(*badger.Txn, func(stored.InterruptKey, *stored.Interrupt)) error {
	pending, mustFill := cache.All()
	return func(txn *badger.Txn, each func(stored.InterruptKey, *stored.Interrupt)) (err error) {
		if pending == nil { // the cache is not filled
			pending = make(state.Interrupts)
			err = stored.ScanAllInterrupts(txn, func(key stored.InterruptKey, i *stored.Interrupt) {
				if i.Status == event.InterruptPending {
					pending[key] = i
				}
			})
		}
		if mustFill {
			cache.Fill(pending, err)
		}
		for key, i := range pending {
			each(key, i)
		}
		return err
	}
}
