package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/eventfile"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/imports"
)

// Result says what happened to one run, or to a file that could not be read.
type Result struct {
	File     string         `json:"file"`
	RunID    event.RunID    `json:"runId,omitempty"`
	ThreadID event.ThreadID `json:"threadId,omitempty"`
	Grammar  event.Grammar  `json:"grammar,omitempty"`
	// Events is the number of recorded events of the run. Added is how many of them this import has written.
	Events int `json:"events"`
	Added  int `json:"added"`
	// Notes say how the run differs from its recording.
	Notes []string `json:"notes,omitempty"`
	Err   error    `json:"-"`
}

// Import is one import of files.
type Import struct {
	Client *client.Client
	Prefix string    // is put before run and thread ids; at most [MaxPrefixBytes]
	Stdin  io.Reader // the file with the name "-"
}

// Limits for the runs that are in memory and are imported at the same time. A larger run is imported alone.
const (
	inFlight      = 32
	inFlightBytes = 16 << 20
)

// Run imports the files, and calls report for each run and for each broken file, in their order. Runs of the same
// thread are written one after the other, and other runs at the same time.
//
// If ctx ends, Run finishes the runs that it has begun, and returns the cause. It also stops at an error that other runs
// would have too, such as a cluster that does not respond.
func (im Import) Run(ctx context.Context, files []string, report func(Result)) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	p := &planner{
		Import: im, stop: stop, jobs: make(chan *job, inFlight), memory: semaphore.NewWeighted(inFlightBytes),
		copies: map[sameRun]int{}, threads: map[event.ThreadID]*job{}, runs: map[event.RunID]*job{}, recorded: map[ids]*job{},
	}
	// One goroutine reads the files and starts the jobs. The loop below reports their results in the same order.
	go func() {
		defer close(p.jobs)
		seen := map[string]bool{}
		for _, name := range files {
			if path := realPath(name); !seen[path] && ctx.Err() == nil {
				seen[path] = true
				p.file(ctx, name)
			}
		}
	}()
	for j := range p.jobs {
		<-j.done
		if j.result != nil {
			report(*j.result)
		}
	}
	return context.Cause(ctx)
}

// realPath is equal for a file and the links to it.
func realPath(name string) string {
	path, _ := filepath.Abs(name)
	target, _ := filepath.EvalSymlinks(path) // a file that cannot be opened is reported later
	return cmp.Or(target, path)
}

// job is the import of one run in the background.
type job struct {
	done   chan struct{}
	result *Result // set when done is closed; nil if the import was stopped before the job
}

// sameRun is equal for recordings that have the same events and want the same id.
type sameRun struct {
	events [sha256.Size]byte
	id     string
}

// planner reads the files and starts the jobs.
type planner struct {
	Import
	stop   context.CancelCauseFunc
	jobs   chan *job
	memory *semaphore.Weighted // bytes of the runs whose jobs have not ended
	copies map[sameRun]int     // how often each was read
	// Three indexes of the latest job: by its thread, by the run id that it wants, and by both together. The first two order the
	// jobs. The third finds the job that imports a run's parent.
	threads  map[event.ThreadID]*job
	runs     map[event.RunID]*job
	recorded map[ids]*job
}

// file reads a file three times: to find its runs, to check them, and to import them. So a broken file writes nothing,
// and a large one is never in memory as a whole.
func (p *planner) file(ctx context.Context, name string) {
	err := p.open(ctx, name, func(in io.Reader, again io.ReaderAt) error {
		fromStart := func() io.Reader { return io.NewSectionReader(again, 0, math.MaxInt64) }
		runs, err := readLayout(ctx, in)
		if err == nil {
			err = runs.eachRecording(fromStart(), func(*recording) error { return ctx.Err() })
		}
		if err != nil {
			return fmt.Errorf("%w; nothing of this file was written", err)
		}
		return runs.eachRecording(fromStart(), func(r *recording) error { return p.start(ctx, name, r) })
	})
	if err != nil && ctx.Err() == nil {
		failed := &job{done: make(chan struct{}), result: &Result{File: name, Err: err}}
		close(failed.done)
		p.jobs <- failed
	}
}

// open calls read with a file. again has all bytes that were read from in. For a pipe, it is a temporary file.
func (p *planner) open(ctx context.Context, name string, read func(in io.Reader, again io.ReaderAt) error) error {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return fmt.Errorf("is a folder: name its files, as in %s", filepath.Join(name, "*"))
	}
	in, err := cli.OpenEvents(name, &cli.Terminal{In: p.Stdin})
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // the report names the file
	}
	defer in.Close()
	if in.File && name != "-" {
		return read(in, in.ReadCloser.(*os.File))
	}
	defer context.AfterFunc(ctx, func() { in.Close() })()
	copied, err := os.CreateTemp("", "runlog-import-")
	if err != nil {
		return fmt.Errorf("cannot keep a copy of the input: %w", err)
	}
	if os.Remove(copied.Name()) != nil { // at once, so that a killed import leaves nothing. Windows forbids this
		defer os.Remove(copied.Name())
	}
	defer copied.Close()
	return read(io.TeeReader(in, copied), copied)
}

// start begins the job for a recording, which is one run as a file has it. The job waits for the one before it in its thread,
// and for the one that wants the same run id. So the order of the files decides the order in a thread, and which run keeps its id.
func (p *planner) start(ctx context.Context, file string, r *recording) error {
	size := min(r.size(), inFlightBytes)
	if err := p.memory.Acquire(ctx, size); err != nil {
		return err
	}
	l := p.plan(file, r)
	j, want := &job{done: make(chan struct{})}, l.wanted
	before := []*job{p.threads[want.thread], p.runs[want.run]}
	parent := p.recorded[ids{run: want.parent, thread: want.thread}]
	p.threads[want.thread], p.runs[want.run], p.recorded[ids{run: want.run, thread: want.thread}] = j, j, j
	p.jobs <- j
	go func() {
		defer close(j.done)
		defer p.memory.Release(size)
		for _, other := range before {
			if other != nil {
				<-other.done
			}
		}
		if ctx.Err() != nil {
			return
		}
		// The parent can have got another id than it wanted. Its job is done, because it is an earlier one of the same thread.
		if parent != nil && parent.result.RunID != "" {
			l.wanted.parent = parent.result.RunID
		}
		// run finds or creates the run, with another id if the wanted one is taken, and appends the events that it lacks.
		err := l.run(context.WithoutCancel(ctx))
		if !concernsOneRun(err) {
			p.stop(err)
			return
		}
		result := l.result // a copy, so that the job does not keep the events
		j.result, result.Err = &result, err
	}()
	return nil
}

// rejections are the statuses with which a node or a proxy rejects the ids or the events of one run.
var rejections = []int{http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge}

// concernsOneRun reports whether the import of other runs can succeed after this result. errNoID means that all ids that one run
// could get are taken.
func concernsOneRun(err error) bool {
	var problem *client.Problem
	return err == nil || errors.Is(err, errNoID) || errors.As(err, new(*eventfile.LineError)) || errors.As(err, new(event.Refusal)) ||
		errors.As(err, &problem) && slices.Contains(rejections, problem.Status)
}

// plan returns the [runImport] for a recording: the ids that the run wants, and all else that is needed to write it. A run without
// a recorded id gets the name of its file.
func (p *planner) plan(file string, r *recording) *runImport {
	name := filepath.Base(file)
	if file == "-" {
		name = "stdin"
	}
	run := cmp.Or(r.run, strings.TrimSuffix(name, filepath.Ext(name)), name)
	same := sameRun{r.sum(), run}
	// The digest lets a later import find the run. It includes the number of equal recordings before this one, so that two copies
	// become two runs.
	digest := sha256.Sum256(fmt.Appendf(same.events[:], "%d", p.copies[same]))
	p.copies[same]++
	times := r.times()
	l := &runImport{
		cl: p.Client, rec: r, times: times,
		origin: imports.Source{File: name, Digest: fmt.Sprintf("%x", digest[:16]), DurationMs: times.DurationMs},
		wanted: ids{run: event.RunID(usableID(p.Prefix, run)), thread: event.ThreadID(usableID(p.Prefix, cmp.Or(r.thread, run)))},
	}
	if r.parent != "" {
		l.wanted.parent = event.RunID(usableID(p.Prefix, r.parent))
	}
	l.result = Result{File: file, Grammar: event.GrammarStrict, Events: len(r.events)}
	if r.violation != nil {
		l.result.Grammar = event.GrammarLenient
		l.addNote("it is lenient, because it breaks the strict grammar: %v", r.violation)
	}
	// The run began in the file while another one was open, and some events do not show to which of the two they belong.
	if r.inside != nil {
		l.addNote("it is inside run %q, so it got all events between its start and its end", r.inside.id)
	}
	if !r.ended {
		l.addNote("it has no end, so the cluster closes it as lost")
	}
	if r.afterEnd > 0 {
		l.addNote("%s after the end of the run left out, from line %d", cli.Plural(uint64(r.afterEnd), "event"), r.afterEndLine)
	}
	return l
}
