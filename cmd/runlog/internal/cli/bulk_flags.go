package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/runlog/runlog/event"
)

// Selection has the flags of a command that changes all runs of a filter. None comes from the environment or from a file, so
// only the command line decides which runs change.
type Selection struct {
	Thread event.ThreadID `type:"word" help:"Only runs of this thread." env:"-" file:"-" placeholder:"ID"`
	Prefix string         `help:"Only runs whose id begins with this text." env:"-" file:"-" placeholder:"TEXT"`
	Holder event.HolderID `type:"word" help:"Only runs of this holder." env:"-" file:"-" placeholder:"ID"`
	Parent event.RunID    `type:"word" help:"Only runs with this parent." env:"-" file:"-" placeholder:"RUN"`
	ListFilter
	Max    int  `help:"Change nothing if the filters select more runs than this. 0: no limit." default:"100" env:"-" file:"-"`
	DryRun bool `help:"Only print the runs that the filters select." env:"-" file:"-"`
	Yes    bool `help:"Do not ask. The command asks only for filters, and only in a terminal." env:"-" file:"-"`
}

// Query returns the filters.
func (s *Selection) Query() event.RunQuery {
	q := event.RunQuery{ThreadID: s.Thread, Prefix: s.Prefix, Holder: s.Holder, ParentRunID: s.Parent}
	s.AddTo(&q)
	return q
}

// Check returns a usage error unless the command has either the ids of runs or filters.
func (s *Selection) Check(hasRunIDs, hasFilters bool) error {
	switch {
	case s.Max < 0:
		return UsageError("--max must not be negative")
	case hasRunIDs && hasFilters:
		return UsageError("name runs or use filters, not both")
	case !hasRunIDs && !hasFilters:
		return UsageError("name a run, or use a filter such as --since 1h")
	}
	return nil
}

// Verb has the forms of the word for what a command does to runs, such as "Retry", "retries" and "retried".
type Verb struct{ Do, Does, Done string }

// Confirm returns an error unless the command may change n runs. It asks in a terminal.
func (s *Selection) Confirm(ctx context.Context, t *Terminal, verb Verb, n int) error {
	switch {
	case s.DryRun || n == 0:
		return nil
	case s.Max > 0 && n > s.Max:
		return fmt.Errorf("nothing was %s, because the filters select %d runs. --dry-run lists them, and --max %d %s them", verb.Done, n, n, verb.Does)
	case s.Yes || !IsKeyboard(t.In):
		return nil
	}
	yes, err := t.Confirm(ctx, fmt.Sprintf("%s %s?", verb.Do, Plural(uint64(n), "run")))
	if err == nil && !yes {
		return errors.New("nothing was " + verb.Done)
	}
	return err
}
