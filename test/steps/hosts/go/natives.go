package main

import (
	"context"
	"encoding/json"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/runlog/runlog/client/steps"
)

// natives are programs as people write them in Go. ../../endings/habits.js and ../../waits/inboxes.js say what they must do.
var natives = map[string]func(context.Context, probe) error{
	"catches all errors in a loop": func(ctx context.Context, p probe) error {
		for errs := 1; p.order(ctx) != nil; errs++ {
			if errs == 1000 {
				p.note("spins")
			}
		}
		return nil
	},

	"catches all errors, and refunds": func(ctx context.Context, p probe) error {
		if p.order(ctx) == nil {
			return nil
		}
		_ = p.effect(context.WithoutCancel(ctx), "refund")
		return steps.Return(ctx, "refunded")
	},

	"gives up at any error": func(ctx context.Context, p probe) error {
		if err := p.order(ctx); err != nil {
			panic(err)
		}
		return nil
	},

	"awaits late": func(ctx context.Context, p probe) error {
		delivered := make(chan error)
		go func() {
			err := p.effect(ctx, "other")
			if err == nil {
				err = steps.Sleep(ctx, "delivery", 7*time.Second)
			}
			delivered <- err
		}()
		return errors.Join(p.order(ctx), <-delivered)
	},

	"awaits a failure late": func(ctx context.Context, p probe) error {
		checked := make(chan error)
		go func() { checked <- p.expectFailure(ctx, "other", func() { panic("out of stock") }) }()
		return errors.Join(p.order(ctx), <-checked)
	},

	"nests finally": func(ctx context.Context, p probe) (err error) {
		cleanUp := func(note, step string) {
			p.note(note)
			err = errors.Join(err, p.effect(ctx, step))
		}
		defer cleanUp("outer finally", "unlock")
		defer cleanUp("inner finally", "close")
		return p.order(ctx)
	},

	"uses threads": func(ctx context.Context, p probe) error {
		_, err := steps.Do(ctx, "both", func(ctx context.Context, _ *steps.Step) (any, error) {
			var both sync.WaitGroup
			var other, work error
			both.Go(func() { other = p.effect(ctx, "other") })
			both.Go(func() { work = p.effect(ctx, "work") })
			both.Wait()
			return nil, errors.Join(other, work)
		})
		if err != nil {
			return err
		}
		return p.finish(ctx)
	},

	"exits in a step": func(ctx context.Context, p probe) error {
		if err := p.expectFailure(ctx, "exit", runtime.Goexit); err != nil {
			return err
		}
		return p.order(ctx)
	},

	"exits outside steps": func(ctx context.Context, p probe) error {
		err := p.order(ctx)
		if err == nil {
			runtime.Goexit()
		}
		return err
	},

	"panics in a step": func(ctx context.Context, p probe) error {
		var nobody *instruction
		for _, fn := range []func(){func() { p.note(nobody.Label) }, func() { panic(nil) }, func() { panic((*brokenError)(nil)) }} {
			if err := p.expectFailure(ctx, "panic", fn); err != nil {
				return err
			}
		}
		_, err := steps.Do(ctx, "broken error", func(context.Context, *steps.Step) (any, error) { return nil, (*brokenError)(nil) })
		if err := p.failed(err); err != nil {
			return err
		}
		return p.order(ctx)
	},

	"panics outside steps": func(ctx context.Context, p probe) error {
		if err := p.order(ctx); err != nil {
			return err
		}
		panic(errProgram)
	},

	"hangs in a step": func(ctx context.Context, p probe) error {
		_, err := steps.Do(ctx, "work", func(_ context.Context, s *steps.Step) (any, error) {
			return nil, p.pass(context.Background(), s, "work")
		})
		if err != nil {
			return err
		}
		return p.finish(ctx)
	},

	"hangs in a step with a timeout": func(ctx context.Context, p probe) error {
		if err := p.expectFailure(ctx, "hang", func() { select {} }, steps.WithTimeout(50*time.Millisecond)); err != nil {
			return err
		}
		return p.order(ctx)
	},

	"hangs after any error": func(ctx context.Context, p probe) error {
		if p.order(ctx) != nil {
			select {}
		}
		return nil
	},

	"an inbox loses a race": func(ctx context.Context, p probe) error {
		racing, cancel := context.WithCancel(ctx)
		ended := make(chan error, 2)
		go func() {
			inputs, err := steps.Inbox(racing, "message", time.Hour)
			p.heard(inputs)
			ended <- err
		}()
		go func() { ended <- steps.Sleep(racing, "deadline", 50*time.Millisecond) }()
		err := <-ended
		cancel()
		return errors.Join(err, p.effect(ctx, "work"), p.effect(ctx, "last"))
	},

	"an inbox listens beside steps": func(ctx context.Context, p probe) error {
		listened := make(chan error)
		go func() {
			inputs, err := steps.Inbox(ctx, "message", time.Hour)
			p.heard(inputs)
			listened <- err
		}()
		return errors.Join(p.effect(ctx, "other"), p.effect(ctx, "work"), <-listened)
	},
}

// brokenError panics in its method if it is nil.
type brokenError struct{ text string }

func (e *brokenError) Error() string { return e.text }

// probe shows the test what a program does.
type probe struct{ job job }

// order is the program without any habit.
func (p probe) order(ctx context.Context) error {
	if err := p.effect(ctx, "work"); err != nil {
		return err
	}
	return p.finish(ctx)
}

// finish waits for a message, and has the last effect.
func (p probe) finish(ctx context.Context) error {
	if _, err := steps.Inbox(ctx, "message", time.Hour); err != nil {
		return err
	}
	if err := p.effect(ctx, "last"); err != nil {
		return err
	}
	return steps.Return(ctx, "last")
}

// effect is a step that waits at its gate.
func (p probe) effect(ctx context.Context, label string) error {
	_, err := steps.Do(ctx, label, func(ctx context.Context, s *steps.Step) (string, error) { return label, p.pass(ctx, s, label) })
	return err
}

func (p probe) pass(ctx context.Context, s *steps.Step, label string) error {
	if _, err := p.job.ask(ctx, "began", details{"label": label, "key": s.Key, "attempt": s.Attempt}); err != nil {
		return err
	}
	_, err := p.job.ask(ctx, "gate", details{"label": label})
	return err
}

// expectFailure calls fn in a step that must fail.
func (p probe) expectFailure(ctx context.Context, name string, fn func(), options ...steps.Option) error {
	_, err := steps.Do(ctx, name, func(context.Context, *steps.Step) (any, error) { fn(); return nil, nil }, options...)
	return p.failed(err)
}

// failed drops the failure of a step, and notes if there is none.
func (p probe) failed(err error) error {
	if err == nil {
		p.note("no failure")
	}
	if _, ok := errors.AsType[*steps.Error](err); ok {
		return nil
	}
	return err
}

func (p probe) note(label string) { p.job.tell("note", details{"label": label}) }

// heard notes the messages that an inbox has returned.
func (p probe) heard(inputs []steps.Input) {
	for _, input := range inputs {
		var message struct{ Content string }
		if json.Unmarshal(input.Messages[0].Raw, &message) == nil {
			p.note(message.Content)
		}
	}
}
