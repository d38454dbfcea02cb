package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
)

// appendCmd measures appends. Each writer sends its next request when the previous one is acknowledged.
type appendCmd struct {
	cli.Connection
	Writers    []int         `help:"How many writers, one measurement each. Default: ${default}." default:"1,16,64,256" placeholder:"N"`
	Batch      int           `help:"Events in a request." default:"1"`
	Size       int           `help:"Bytes of an event's JSON." default:"256"`
	Duration   time.Duration `help:"How long each measurement takes." default:"3s"`
	Runs       int           `help:"Runs that each writer appends to in turn." default:"1"`
	Via        string        `help:"leader: all writers send to the leader; any: they send to all nodes." enum:"leader,any" default:"leader"`
	Streams    int           `help:"Send all appends over this many long requests (POST /v1/append). 0: each append is a request." default:"0"`
	Client     bool          `help:"Append with one Go client, which shares a long request between its writers if it has eight or more." env:"-"`
	Idempotent bool          `help:"Send producer headers."`
	Output     string        `short:"o" enum:"text,json" default:"text" help:"text, or json with one measurement per line."`
}

// Validate rejects values with which nothing would be measured.
func (c *appendCmd) Validate() error {
	for _, n := range c.Writers {
		if n < 1 {
			return notPositiveError("writers")
		}
	}
	if c.Streams < 0 {
		return errors.New("--streams must not be negative")
	}
	if c.Streams > 0 && (c.Idempotent || c.Runs > 1) {
		return errors.New("--streams cannot be used with --idempotent or --runs")
	}
	if c.Client && (c.Streams > 0 || c.Idempotent || c.Runs > 1 || c.Via == "any") {
		return errors.New("--client cannot be used with --streams, --idempotent, --runs or --via any")
	}
	return cmp.Or(requirePositive("batch", c.Batch, "duration", int(c.Duration), "runs", c.Runs), checkSize("size", c.Size))
}

// appendPoint is the JSON of one measurement.
type appendPoint struct {
	load.Result
	Batch           int     `json:"batch"`
	Size            int     `json:"size"`
	Via             string  `json:"via"`
	EventsPerSecond float64 `json:"eventsPerSecond"`
}

// Run measures once for each number of writers.
func (c *appendCmd) Run(ctx context.Context, t *cli.Terminal) error {
	cl, r, err := connect(ctx, &c.Connection)
	if err != nil {
		return err
	}
	c.Size = max(c.Size, len(benchDelta(1))) // the output has the real size
	targets := []string{r.leader}
	if c.Via == "any" {
		targets = append(targets, r.followers...)
	}
	for _, n := range c.Writers {
		result, err := c.measure(ctx, cl, n, targets)
		if err != nil {
			return err
		}
		if err := c.print(t, result); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if result.Requests == 0 && result.Errors > 0 {
			return errors.New("all appends have failed")
		}
	}
	return nil
}

func (c *appendCmd) print(t *cli.Terminal, r load.Result) error {
	if c.Output == "json" {
		return cli.PrintJSONLine(t.Out, appendPoint{r, c.Batch, c.Size, c.Via, r.PerSecond * float64(c.Batch)})
	}
	fmt.Fprintf(t.Out, "runlog append via=%s batch=%d size=%d  writers=%-4d %8.0f/s  p50=%-9s p99=%-9s errors=%d busy=%.2f\n",
		c.Via, c.Batch, c.Size, r.Writers, r.PerSecond, r.P50.Round(time.Microsecond), r.P99.Round(time.Microsecond), r.Errors, r.BusyCores)
	if r.FirstErr != "" {
		fmt.Fprintf(t.Err, "first error: %s\n", cli.OneLine(r.FirstErr))
	}
	return nil
}

func (c *appendCmd) measure(ctx context.Context, cl *client.Client, writers int, targets []string) (load.Result, error) {
	prefix := benchPrefix()
	if c.Client {
		return c.measureClient(ctx, cl, prefix, writers)
	}
	body := benchBatch(benchDelta(c.Size), c.Batch)
	if c.Streams > 0 {
		return c.measureStreams(ctx, cl, prefix, writers, targets, body)
	}
	all, ops := make([]*writer, writers), make([]load.Op, writers)
	var err error
	for i := range all {
		if all[i], err = c.newWriter(ctx, cl, fmt.Sprintf("%s-%d", prefix, i), targets[i%len(targets)], body); err != nil {
			return load.Result{}, err
		}
	}
	for i, w := range all { // only now, because a node closes a connection that sends nothing
		if w.conn, err = load.Dial(targets[i%len(targets)]); err != nil {
			return load.Result{}, err
		}
		defer w.conn.Close()
		ops[i] = w.append
	}
	return load.Run(ctx, ops, c.Duration), nil
}

// measureClient is like measure, but with all the work that the Go client does for a program. The client finds the leader itself.
func (c *appendCmd) measureClient(ctx context.Context, cl *client.Client, prefix string, writers int) (load.Result, error) {
	ops := make([]load.Op, writers)
	for i := range ops {
		batch := event.Batch{Run: event.RunID(fmt.Sprintf("%s-%d", prefix, i))}
		if err := beginRun(ctx, cl, string(batch.Run)); err != nil {
			return load.Result{}, err
		}
		for range c.Batch {
			batch.Events = append(batch.Events, event.Event{Raw: benchDelta(c.Size)})
		}
		ops[i] = func() error {
			for _, e := range batch.Events {
				randomizeDeltas(e.Raw)
			}
			_, err := cl.Append(ctx, batch)
			return err
		}
	}
	return load.Run(ctx, ops, c.Duration), nil
}

// measureStreams is like measure, but the writers share a few streams of appends.
func (c *appendCmd) measureStreams(ctx context.Context, cl *client.Client, prefix string, writers int, targets []string, body []byte) (load.Result, error) {
	streams := make([]*load.Stream, min(c.Streams, writers))
	for i := range streams {
		s, err := load.OpenStream(targets[i%len(targets)])
		if err != nil {
			return load.Result{}, err
		}
		defer s.Close()
		streams[i] = s
	}
	// The body of a single event is a bare object, but a line of a stream needs an array.
	if c.Batch == 1 {
		body = []byte("[" + string(body) + "]")
	}
	ops := make([]load.Op, writers)
	for i := range ops {
		run := fmt.Sprintf("%s-%d", prefix, i)
		if err := beginRun(ctx, cl, run); err != nil {
			return load.Result{}, err
		}
		send, fields := streams[i%len(streams)].Writer(), fmt.Appendf(nil, `"runId":%q,"events":%s`, run, body)
		ops[i] = func() error { return send(randomizeDeltas(fields)) }
	}
	return load.Run(ctx, ops, c.Duration), nil
}

// writer appends to each of its runs in turn.
type writer struct {
	conn *load.Conn
	runs []*benchRun
	next int
}

// benchRun has the requests for one run.
type benchRun struct {
	request []byte                  // the next one
	format  func(seq uint64) []byte // makes a request with producer headers; nil: they are not used
	seq     uint64
}

// newWriter creates the runs of a writer. It does not connect the writer.
func (c *appendCmd) newWriter(ctx context.Context, cl *client.Client, prefix, addr string, body []byte) (*writer, error) {
	w := &writer{}
	for i := range max(c.Runs, 1) {
		run := fmt.Sprintf("%s-%d", prefix, i)
		path := eventsPath(run)
		if err := beginRun(ctx, cl, run); err != nil {
			return nil, err
		}
		r := &benchRun{request: load.Request("POST", addr, path, jsonHeader, body)}
		if c.Idempotent {
			r.format = func(seq uint64) []byte {
				header := fmt.Sprintf("%sProducer-Id: %s\r\nProducer-Epoch: 0\r\nProducer-Seq: %d\r\n", jsonHeader, prefix, seq)
				return load.Request("POST", addr, path, header, body)
			}
			r.request = r.format(0)
		}
		w.runs = append(w.runs, r)
	}
	return w, nil
}

func (w *writer) append() error {
	r := w.runs[w.next%len(w.runs)]
	w.next++
	if err := w.conn.Do(r.request); err != nil {
		return err // the same request is sent again when this run is next
	}
	if r.seq++; r.format != nil {
		r.request = r.format(r.seq)
	}
	// Overwrite the texts in the request, because repeated events would compress too well.
	randomizeDeltas(r.request)
	return nil
}
