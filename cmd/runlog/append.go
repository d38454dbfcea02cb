package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
)

// appendCmd appends events from a file or a pipe.
//
// Each request names a producer: an id, an epoch and a sequence number, by which the cluster recognises a retry. The user can
// choose the id with --producer. Otherwise the command takes a shared producer: see [sharedProducer]. If the command stops
// halfway, its error says what is in the run, and how to continue.
type appendCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run's id."`
	File  string      `arg:"" optional:"" default:"-" help:"File of events: one per line, a JSON array or a saved event stream. - means standard input."`
	cli.Connection
	Create   bool    `help:"Create the run if it does not exist. Without this flag, the run is created only if the first event is RUN_STARTED."`
	Thread   string  `type:"word" help:"With --create: the run's thread." placeholder:"ID"`
	Epoch    *uint64 `help:"The current epoch of the run. Required if the run has ever had a lease." placeholder:"N"`
	Producer string  `help:"Producer id. If you send the same input again with the same id, it is written only once. Events are then sent in full batches." type:"word" placeholder:"ID"`
	Batch    int     `help:"Maximum number of events in one request." default:"500"`
	Output   string  `short:"o" enum:"text,json" default:"text" help:"text: a summary. json: one line per request."`
}

// appendTimeout is how long an append keeps trying. It is long because the sender of piped input cannot send
// it again.
const appendTimeout = 20 * time.Second

// Run appends until the input ends. It checks a file first, and writes nothing if any line is invalid. It sends
// events from a pipe as they arrive; events that arrive together are sent together.
func (c *appendCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, err := c.ConnectWithRetries(ctx, t, appendTimeout)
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
	a := &appender{cmd: c, cl: cl, producer: sharedProducer(0), create: c.Create, full: in.File || c.Producer != ""}
	a.resumable = a.full
	if c.Producer != "" {
		a.producer = parseProducer(c.Producer)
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

// appender is the state of one append command.
type appender struct {
	cmd      *appendCmd
	cl       *client.Client
	producer event.Producer
	// full means that a batch is sent only when it has --batch events, or when the input ends. The batches then depend only on
	// the input, and not on its timing. If the same input is sent again with the same producer, the requests are the same, and
	// their events are written only once.
	full bool
	// resumable means that the user can continue after a failure by repeating the command with the same producer. For that, the
	// batches must be full, and one producer must have sent all of them.
	resumable bool

	create  bool // the run must be created before the first batch
	created bool // this command has created the run

	events      uint64 // number of written events
	first, tail event.Offset
}

func (a *appender) summary() string {
	s := cli.Plural(a.events, "event") + " appended"
	if a.events > 0 {
		s += fmt.Sprintf(", offsets %d to %d", a.first, a.tail-1)
	}
	return s
}

// send appends the input in batches.
func (a *appender) send(ctx context.Context, in io.Reader, t *cli.Terminal) error {
	ahead := eventfile.ReadAhead(in)
	defer ahead.Stop() // a blocked read ends only with the process
	// Next can return events together with an error. Those are the events before the invalid line, or before the end.
	for {
		batch, inputErr := ahead.Next(ctx, a.cmd.Batch, a.full)
		ended := errors.Is(inputErr, io.EOF)
		if inputErr != nil && !ended && a.full {
			return a.explainStop(inputErr, nil) // do not send this batch: it will be different when the line is corrected
		}
		if a.create && (len(batch) > 0 || ended) {
			if err := a.createRun(ctx, batch); err != nil {
				return a.explainStop(err, batch)
			}
		}
		if len(batch) > 0 {
			done, err := a.append(ctx, batch)
			if err != nil {
				return a.explainStop(err, batch)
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
			return a.explainStop(inputErr, nil)
		}
	}
}

// createRun creates the run, unless it would reject the first batch. So invalid input leaves no empty run.
func (a *appender) createRun(ctx context.Context, batch []eventfile.Entry) error {
	a.create = false
	id, thread := a.cmd.RunID, event.ThreadID(a.cmd.Thread)
	// Check the batch here against the grammar, as if it began a new strict run. Such a run has used no id of a message or call
	// yet, and may start an id again after its end (Reuse).
	walk := grammar.NewWalk(grammar.Progress{}, grammar.Rules{
		Strict: true, Reuse: true, Run: id, Thread: cmp.Or(thread, event.ThreadID(id)), Used: func(grammar.IDHash) bool { return false },
	})
	for i := range batch {
		if reason := walk.Take(&batch[i].Event.Header); reason != "" {
			// The batch is invalid as a beginning. That is an error only if the run does not exist yet.
			if _, err := a.cl.Run(ctx, id, client.View{Linearizable: true}); errors.Is(err, event.ErrRunNotFound) {
				return &event.InvalidEvent{Index: i, Reason: reason}
			}
			break // the batch may continue a run that exists, so the cluster decides
		}
	}
	run, err := a.cl.CreateRun(ctx, client.NewRun{RunID: id, ThreadID: thread, Started: new(false)})
	a.created = run.Created
	if errors.Is(err, client.ErrOutcomeUnknown) { // no event was sent
		return fmt.Errorf("%v; no event was written, but the run may exist", err)
	}
	return err
}

// append sends one batch. Another append command can have used the same shared id with a higher producer epoch. The cluster then
// rejects the batch as fenced, and append sends it again with a new shared producer. It does not do so after an unknown outcome:
// the batch may be in the run already, and another producer would write it twice.
func (a *appender) append(ctx context.Context, batch []eventfile.Entry) (client.Appended, error) {
	b := event.Batch{Run: a.cmd.RunID, Epoch: a.cmd.epoch(), Producer: &a.producer, Events: make([]event.Event, len(batch))}
	for i, e := range batch {
		b.Events[i] = e.Event
	}
	done, err := a.cl.Append(ctx, b)
	var taken *event.ProducerFenced
	for a.cmd.Producer == "" && errors.As(err, &taken) && !errors.Is(err, client.ErrOutcomeUnknown) {
		// If the old producer has written batches, a repeated command with the new one would write them again.
		a.producer, a.resumable = sharedProducer(taken.CurrentProducerEpoch), a.resumable && a.events == 0
		done, err = a.cl.Append(ctx, b)
	}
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

// explainStop adds to an error what is in the run now, and how to continue. batch has the events of the request that has failed.
// It is nil if the error comes from reading the input.
func (a *appender) explainStop(err error, batch []eventfile.Entry) error {
	unknown := errors.Is(err, client.ErrOutcomeUnknown)
	err = withInputLine(err, batch, unknown)
	hasBadLine := errors.As(err, new(*eventfile.LineError))
	switch {
	// The run does not exist, and neither --create nor a RUN_STARTED has created it.
	case a.events == 0 && errors.Is(err, event.ErrRunNotFound) && !a.cmd.Create:
		return fmt.Errorf("%w. The first event of a new run must be RUN_STARTED", err)
	// The cluster may or may not have written the last batch.
	case unknown:
		err = fmt.Errorf("%w; before that: %s; lines %d to %d may also be in the run", err, a.summary(), batch[0].Line, batch[len(batch)-1].Line)
	// The user has resumed with a shared producer from an earlier error message, but another command has taken it since.
	case errors.As(err, new(*event.ProducerFenced)) && strings.HasPrefix(a.cmd.Producer, sharedPrefix):
		return fmt.Errorf("%w: a later command has used this producer. To continue, read the end of the run (runlog tail --no-follow), then send the missing events without --producer", err)
	case a.events == 0:
		return a.explainNothingWritten(err, hasBadLine)
	default:
		err = fmt.Errorf("%w; before that: %s", err, a.summary())
	}
	return a.explainHowToContinue(err, batch, unknown, hasBadLine)
}

// withInputLine names the line of the input in an error that is about one event.
func withInputLine(err error, batch []eventfile.Entry, unknown bool) error {
	var invalid *event.InvalidEvent
	if errors.As(err, &invalid) && invalid.Index < len(batch) && !unknown {
		err = &eventfile.LineError{Line: batch[invalid.Index].Line, Err: errors.New(invalid.Reason)}
	}
	var large *event.TooLarge
	if errors.As(err, &large) && len(batch) == 1 {
		err = &eventfile.LineError{Line: batch[0].Line, Err: large}
	}
	return err
}

func (a *appender) explainNothingWritten(err error, hasBadLine bool) error {
	switch {
	case a.created:
		return fmt.Errorf("%w; no event was written, but the run was created. Repeat the command with correct input, or end the run with runlog cancel", err)
	case hasBadLine:
		return fmt.Errorf("%w; nothing was written", err)
	}
	return err
}

// explainHowToContinue says how to send the rest to a run that has, or may have, a part of the input.
func (a *appender) explainHowToContinue(err error, batch []eventfile.Entry, unknown, hasBadLine bool) error {
	correct := ""
	if hasBadLine {
		correct = "correct the line and "
	}
	switch {
	case a.resumable:
		return fmt.Errorf("%w. To continue, %srepeat the command with --producer %s: events that are already in the run are not written again", err, correct, formatProducer(a.producer))
	case unknown:
		return fmt.Errorf("%w. To continue, read the end of the run (runlog tail --no-follow), then send the missing events", err)
	case len(batch) > 0:
		return fmt.Errorf("%w. To continue, %ssend the input again from line %d", err, correct, batch[0].Line)
	}
	return fmt.Errorf("%w. To continue, %ssend the input again from there", err, correct)
}

// Each append names a producer, so that a retry is written only once. A run keeps only 1,024 producers, each for a day, so the
// command must not invent a new one for each call. Calls without --producer share a few ids, and each call has its own producer
// epoch.
const (
	sharedProducers = 128
	sharedPrefix    = "runlog-append-"
)

// sharedProducer returns one of the shared ids with an epoch above the given one. The epoch grows with the time, and its
// random part, of up to 2^24 µs (17 s), gives different epochs to calls that start together.
func sharedProducer(above uint64) event.Producer {
	return event.Producer{
		ID:    event.ProducerID(sharedPrefix + strconv.Itoa(rand.N(sharedProducers))),
		Epoch: max(above, uint64(time.Now().UnixMicro())) + 1 + rand.Uint64N(1<<24),
	}
}

// formatProducer returns the value of --producer with which a later call continues as p.
func formatProducer(p event.Producer) string {
	if p.Epoch == 0 {
		return string(p.ID)
	}
	return fmt.Sprintf("%s@%d", p.ID, p.Epoch)
}

// parseProducer is the reverse of formatProducer. Only shared ids have an epoch.
func parseProducer(s string) event.Producer {
	id, number, _ := strings.Cut(s, "@")
	if epoch, err := strconv.ParseUint(number, 10, 64); err == nil && strings.HasPrefix(id, sharedPrefix) {
		return event.Producer{ID: event.ProducerID(id), Epoch: epoch}
	}
	return event.Producer{ID: event.ProducerID(s)}
}
