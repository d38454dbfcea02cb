package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// appendCmd appends events from a file or a pipe.
type appendCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	File  string      `arg:"" optional:"" default:"-" help:"File of events: one per line, a JSON array or a saved event stream. - means standard input."`
	cli.Connection
	Create   bool    `help:"Create the run if it does not exist. Without this flag, the run is created only if the first event is RUN_STARTED."`
	Thread   string  `type:"word" help:"With --create: the run's thread." placeholder:"ID"`
	Epoch    *uint64 `help:"The current epoch of the run. Required if the run has ever had a lease." placeholder:"N"`
	Producer string  `help:"Producer id. If you send the same input again with the same id, it is written only once. Events are then sent in full batches. Default: a random id." type:"word" placeholder:"ID"`
	Batch    int     `help:"Maximum number of events in one request." default:"500"`
	Output   string  `short:"o" enum:"text,json" default:"text" help:"text: a summary. json: one line per request."`
}

// appendPatience is how long an append keeps trying. It is long because the sender of piped input cannot send
// it again.
const appendPatience = 20 * time.Second

// Run appends until the input ends. It checks a file first, and writes nothing if any line is invalid. It sends
// events from a pipe as they arrive; events that arrive together are sent together.
func (c *appendCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.PatientClient(appendPatience)
	if err != nil {
		return err
	}
	if c.Batch < 1 || c.Batch > event.MaxBatchEvents {
		return cli.UsageError(fmt.Sprintf("--batch must be between 1 and %d", event.MaxBatchEvents))
	}
	in, err := cli.OpenEvents(c.File, t)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := in.Check(); err != nil {
		return fmt.Errorf("%w; nothing was written", err)
	}
	if c.Create {
		started := false
		_, err := cl.CreateRun(ctx, client.NewRun{RunID: c.RunID, ThreadID: event.ThreadID(c.Thread), Started: &started})
		if err != nil {
			return err
		}
	}
	a := &appending{cmd: c, cl: cl, producer: event.Producer{ID: event.ProducerID(c.Producer)}, full: in.File || c.Producer != ""}
	if a.producer.ID == "" {
		a.producer.ID = event.ProducerID(rand.Text())
	}
	if err := a.send(ctx, in, t); err != nil {
		return err
	}
	if c.Output == "text" {
		fmt.Fprintln(t.Out, a.summary())
	}
	return nil
}

func (c *appendCmd) epoch() *event.Epoch {
	if c.Epoch == nil {
		return nil
	}
	e := event.Epoch(*c.Epoch)
	return &e
}

// appending is the state of one append command.
type appending struct {
	cmd      *appendCmd
	cl       *client.Client
	producer event.Producer
	// full means that the batches depend only on the input. If the same input is sent again with the same
	// producer id, the requests are then the same, and their events are written only once.
	full bool

	events      uint64 // number of written events
	first, tail event.Offset
}

func (a *appending) summary() string {
	s := cli.Plural(a.events, "event") + " appended"
	if a.events > 0 {
		s += fmt.Sprintf(", offsets %d to %d", a.first, a.tail-1)
	}
	return s
}

// send appends the input in batches.
func (a *appending) send(ctx context.Context, in io.Reader, t *cli.Terminal) error {
	ahead := eventfile.ReadAhead(in)
	defer ahead.Stop() // a blocked read ends only with the process
	for {
		batch, inputErr := ahead.Next(ctx, a.cmd.Batch, a.full)
		ended := errors.Is(inputErr, io.EOF)
		if inputErr != nil && !ended && a.full {
			return a.stopped(inputErr, nil) // do not send this batch: it will be different when the line is corrected
		}
		if len(batch) > 0 {
			done, err := a.append(ctx, batch)
			if err != nil {
				return a.stopped(err, batch)
			}
			if a.cmd.Output == "json" {
				if err := cli.PrintJSONLine(t.Out, done); err != nil {
					return err
				}
			}
		}
		switch {
		case ended:
			return nil
		case inputErr != nil:
			return a.stopped(inputErr, nil)
		}
	}
}

func (a *appending) append(ctx context.Context, batch []eventfile.Entry) (client.Appended, error) {
	p := a.producer
	b := event.Batch{Run: a.cmd.RunID, Epoch: a.cmd.epoch(), Producer: &p, Events: make([]event.Event, len(batch))}
	for i, e := range batch {
		b.Events[i] = e.Event
	}
	done, err := a.cl.Append(ctx, b)
	if err != nil {
		return done, err
	}
	if a.events == 0 {
		a.first = done.FirstOffset
	}
	a.tail, a.events = done.Tail, a.events+uint64(len(batch))
	a.producer.Seq++
	return done, nil
}

// stopped adds to an error what is in the run now, and how to continue.
func (a *appending) stopped(err error, batch []eventfile.Entry) error {
	var invalid *event.InvalidEvent
	var broken *eventfile.LineError
	unknown := errors.Is(err, client.ErrOutcomeUnknown)
	if errors.As(err, &invalid) && invalid.Index < len(batch) && !unknown {
		err = &eventfile.LineError{Line: batch[invalid.Index].Line, Err: errors.New(invalid.Reason)}
	}
	var large *event.TooLarge
	if errors.As(err, &large) && len(batch) == 1 {
		err = &eventfile.LineError{Line: batch[0].Line, Err: large}
	}
	correct := ""
	if errors.As(err, &broken) {
		correct = "correct the line and "
	}
	switch {
	case a.events == 0 && errors.Is(err, event.ErrRunNotFound) && !a.cmd.Create:
		return fmt.Errorf("%w. A run begins with RUN_STARTED, or with --create", err)
	case a.events == 0 && !unknown && correct == "":
		return err
	case a.events == 0 && !unknown:
		return fmt.Errorf("%w; nothing was written", err)
	case unknown:
		err = fmt.Errorf("%w; before that: %s; lines %d to %d may also be in the run", err, a.summary(), batch[0].Line, batch[len(batch)-1].Line)
	default:
		err = fmt.Errorf("%w; before that: %s", err, a.summary())
	}
	switch {
	case a.full:
		return fmt.Errorf("%w. To continue, %srepeat the command with --producer %s: events that are already in the run are not written again", err, correct, a.producer.ID)
	case unknown:
		return fmt.Errorf("%w. To continue, read the end of the run (runlog tail --no-follow), then send the missing events", err)
	case len(batch) > 0:
		return fmt.Errorf("%w. To continue, %ssend the input again from line %d", err, correct, batch[0].Line)
	}
	return fmt.Errorf("%w. To continue, %ssend the input again from there", err, correct)
}
