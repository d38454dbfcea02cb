package erase

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// erasureDeadline is how long deleted content can stay on running nodes and in the archive.
const erasureDeadline = 24 * time.Hour

// Report is the result of a [Job], which deletes the threads, schedules and streams whose ids have a prefix. Its JSON is the
// output of the command.
type Report struct {
	// Threads is the number of deleted threads.
	Threads int `json:"threads"`
	// Schedules is the number of deleted schedules.
	Schedules int `json:"schedules,omitempty"`
	// Streams is the number of deleted plain streams. It omits the small streams that only point to the thread of an interrupt
	// or run.
	Streams int `json:"streams,omitempty"`
	// KeptStreams are the plain streams with the prefix that stay, because [Job.Streams] is not set.
	KeptStreams []event.StreamName `json:"keptStreams,omitempty"`
	// Erased says that the content has left all nodes and the archive.
	Erased bool `json:"erased"`
	// ErasedBy is the time by which that is true. It is nil if something was not reached.
	ErasedBy *event.Time `json:"erasedBy"`
	// Clean names the locations that do not have the content any more.
	Clean []string `json:"clean,omitempty"`
	// NotReached names what can keep the content, and why.
	NotReached []string `json:"notReached"`
	Warnings   []string `json:"warnings,omitempty"`
}

// addNotReached records something that can keep the content.
func (r *Report) addNotReached(format string, values ...any) {
	r.NotReached = append(r.NotReached, cli.OneLine(fmt.Sprintf(format, values...)))
}

// warn records something that the operator must judge.
func (r *Report) warn(format string, values ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, values...))
}

// location is a node or the archive.
type location struct {
	name string
	event.ErasureProgress
}

// String describes the state of the location.
func (p location) String() string {
	if p.Detail == "" {
		return fmt.Sprintf("%s: %s", p.name, p.State)
	}
	return fmt.Sprintf("%s: %s (%s)", p.name, p.State, p.Detail)
}

func locationsOf(e *event.Erasure) (locations []location) {
	for _, n := range e.Nodes {
		locations = append(locations, location{"node " + n.ID, n.ErasureProgress})
	}
	if e.Archive != nil {
		locations = append(locations, location{"archive", e.Archive.ErasureProgress})
	}
	return locations
}

// addLocations adds the state of the nodes and the archive. waited says that the job has waited for the erasure (--wait), so every
// location should be done. Otherwise there is time until the deadline, and a problem can still end before it.
func (r *Report) addLocations(e *event.Erasure, waited bool) {
	locations := locationsOf(e)
	for _, p := range locations {
		switch {
		case p.State == event.ErasureDone:
			r.Clean = append(r.Clean, p.name)
		// A blocked location needs an operator, so time alone does not help.
		case waited || p.State == event.ErasureBlocked:
			r.addNotReached("%s", p)
		// The location is failing or unreachable.
		case p.State != event.ErasurePending && p.State != event.ErasureRunning:
			r.Warnings = append(r.Warnings, p.String()+". It keeps the content until it works again.")
		}
	}
	r.Erased = len(r.Clean) == len(locations)
	if e.Archive != nil {
		r.Warnings = append(r.Warnings, e.Archive.Warnings...)
	}
}

// addForks adds the forks that keep deleted runs. A fork is a stream that shares the first events of a run, so these events cannot
// be erased. before has the forks that kept deleted runs already before this job. Such a fork is only a warning, unless the run's
// id or the fork's name has the job's prefix.
func (r *Report) addForks(forks, before []event.KeepingFork, prefix string) {
	earlier := make(map[event.KeepingFork]bool)
	for _, f := range before {
		earlier[f] = true
	}
	for _, f := range forks {
		if !earlier[f] || strings.HasPrefix(string(f.RunID), prefix) || strings.HasPrefix(string(f.Stream), prefix) {
			r.addNotReached("the fork %s keeps the events of run %s: delete the fork", f.Stream, f.RunID)
		} else {
			r.warn("The fork %s keeps the events of run %s, which was deleted earlier.", f.Stream, f.RunID)
		}
	}
}

// setDate sets when the content is gone.
func (r *Report) setDate(deletedAt time.Time) {
	switch {
	case len(r.NotReached) > 0:
		r.Erased = false
	case r.Erased:
		r.ErasedBy = new(event.Time(time.Now().UnixMilli()))
	default:
		r.ErasedBy = new(event.Time(deletedAt.Add(erasureDeadline).UnixMilli()))
	}
}

// Print writes the report for people, without NotReached.
func (r *Report) Print(w io.Writer) {
	fmt.Fprintf(w, "deleted %s%s\n", cli.Plural(uint64(r.Threads), "thread"), andCount(r.Schedules, "schedule")+andCount(r.Streams, "stream"))
	if len(r.Clean) > 0 {
		fmt.Fprintf(w, "clean: %s\n", cli.OneLine(strings.Join(r.Clean, ", ")))
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "warning: %s\n", cli.OneLine(warning))
	}
	switch {
	case r.Erased:
		fmt.Fprintf(w, "erased at %s\n", cli.Moment(*r.ErasedBy))
	case r.ErasedBy != nil:
		fmt.Fprintf(w, "the content leaves all running nodes and the archive by %s\n", cli.Moment(*r.ErasedBy))
	}
}

// andCount continues a sentence about threads with a number of other things. It is empty for none.
func andCount(n int, thing string) string {
	if n == 0 {
		return ""
	}
	return " and " + cli.Plural(uint64(n), thing)
}
