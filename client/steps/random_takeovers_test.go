package steps_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// Random programs are taken over at each step. A finished effect happens once, and each step gets its own result, or the run fails
// and says why.
func TestRandomProgramsAreTakenOverAtEachStep(t *testing.T) {
	tier.Long(t)
	for _, seed := range tier.Seeds(5, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onStage(t, func(s *stage) {
				drawn := &programDrawer{chance: rand.New(rand.NewPCG(seed, 0))}
				first, last := drawn.part(1), drawn.part(1)
				program := func(ctx context.Context, w *world) error {
					if err := first(ctx, w); err != nil {
						return err
					}
					return last(ctx, w)
				}
				for point := 1; point <= 3*drawn.items; point++ {
					s.run = event.RunID(fmt.Sprint("point-", point))
					w := &world{stage: s, chance: rand.New(rand.NewPCG(seed, uint64(point))), pointsLeft: point, effects: map[string]string{}, finished: map[string]bool{}}
					w.takeOver(program, drawn.items)
				}
			})
		})
	}
}

// world is what all hosts of one run have done. Each step works on an item of its own.
type world struct {
	stage *stage

	mu         sync.Mutex
	chance     *rand.Rand
	pointsLeft int // until the first host leaves
	leave      context.CancelFunc
	hasRaced   bool              // the first host has begun steps that share a name and have no fixed order
	effects    map[string]string // the item of each idempotency key
	finished   map[string]bool   // the items whose results an agent has got
}

// takeOver lets two hosts execute the program, and checks the outcome.
func (w *world) takeOver(program programPart, items int) {
	s := w.stage
	agent := func(ctx context.Context) error { return program(ctx, w) }
	var first context.Context
	first, w.leave = context.WithCancel(s.Context())
	defer w.leave()
	if err := steps.Run(first, s.acquire(), agent); !errors.Is(err, context.Canceled) {
		s.Fatalf("%s: the first host has returned %v", s.run, err)
	}
	time.Sleep(time.Second) // the goroutines of the first host end
	w.mu.Lock()
	mayFail := w.hasRaced
	w.mu.Unlock()

	err := steps.Run(s.Context(), s.acquire(), agent)
	time.Sleep(time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	if mayFail && errors.Is(err, steps.ErrUnordered) {
		return
	}
	if err != nil || len(w.effects) != items {
		s.Errorf("%s: the second host has returned %v, after %d effects for %d items", s.run, err, len(w.effects), items)
	}
}

// lookup stands for a request outside steps, which takes another time on each host.
func (w *world) lookup() {
	w.mu.Lock()
	ms := w.chance.IntN(50)
	w.mu.Unlock()
	time.Sleep(time.Duration(ms) * time.Millisecond)
}

// reach counts a point at which the first host can leave. The caller holds the mutex.
func (w *world) reach() {
	if w.pointsLeft--; w.pointsLeft == 0 {
		w.leave()
	}
}

// step has the effect of an item when prepare has returned.
func (w *world) step(ctx context.Context, name, item string, prepare func()) error {
	result, err := steps.Do(ctx, name, func(ctx context.Context, step *steps.Step) (string, error) {
		prepare()
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.reach(); ctx.Err() != nil {
			return "", ctx.Err()
		}
		if other, ok := w.effects[step.Key]; w.finished[item] || ok && other != item {
			w.stage.Errorf("%s: %s runs with the key of %q. Has it finished before: %v", w.stage.run, item, other, w.finished[item])
		}
		w.effects[step.Key] = item
		w.reach()
		return item, nil
	})
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if result != item {
		w.stage.Errorf("%s: %s gets the result of %s", w.stage.run, item, result)
	}
	w.finished[item] = true
	w.reach()
	return nil
}

// inBranches works on each item in a goroutine of its own, after a lookup.
func (w *world) inBranches(items []string, work func(i int) error) error {
	errs := make([]error, len(items))
	var all sync.WaitGroup
	for i := range items {
		all.Go(func() {
			w.lookup()
			errs[i] = work(i)
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

type programPart func(context.Context, *world) error

type programDrawer struct {
	chance          *rand.Rand
	items, branches int
}

func (d *programDrawer) part(depth int) programPart {
	if depth > 0 && d.chance.IntN(3) == 0 {
		return d.nested(depth)
	}
	name, items := []string{"x", "y"}[d.chance.IntN(2)], make([]string, 2+d.chance.IntN(2))
	for i := range items {
		d.items++
		items[i] = fmt.Sprint("item", d.items)
	}
	inRow := func(ctx context.Context, w *world) (err error) {
		for i := 0; i < len(items) && err == nil; i++ {
			w.lookup()
			err = w.step(ctx, name, items[i], w.lookup)
		}
		return err
	}
	withOwnNames := func(ctx context.Context, w *world) error {
		return w.inBranches(items, func(i int) error { return w.step(ctx, items[i], items[i], w.lookup) })
	}
	// These steps outlast all lookups, because a host sees only those that overlap.
	withOneName := func(ctx context.Context, w *world) error {
		w.mu.Lock()
		w.hasRaced = true
		w.mu.Unlock()
		return w.inBranches(items, func(i int) error { return w.step(ctx, name, items[i], func() { time.Sleep(500 * time.Millisecond) }) })
	}
	return []programPart{inRow, inRow, withOwnNames, withOwnNames, withOneName}[d.chance.IntN(5)]
}

// nested returns two branches. Each has a step around it, so they can use the same names.
func (d *programDrawer) nested(depth int) programPart {
	d.branches++
	names, parts := []string{fmt.Sprint("left", d.branches), fmt.Sprint("right", d.branches)}, []programPart{d.part(depth - 1), d.part(depth - 1)}
	return func(ctx context.Context, w *world) error {
		return w.inBranches(names, func(i int) error {
			return second(steps.Do(ctx, names[i], func(ctx context.Context, _ *steps.Step) (any, error) { return nil, parts[i](ctx, w) }))
		})
	}
}
