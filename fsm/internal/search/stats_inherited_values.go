package search

import (
	"context"
	"iter"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/stored"
)

// Run A has the metadata {"customer":"acme"}, and ends with an interrupt. Run B resumes it, and calls the child C. B and C have no
// metadata, but they do the work that A has begun. So statistics count them for "acme", too. The same holds for the agent.

// optionalText is a value of a run, such as its agent. An empty text in the metadata is a value.
type optionalText struct {
	text  string
	isSet bool
}

func agentOf(r *stored.Run) optionalText { return optionalText{string(r.Agent()), r.Agent() != ""} }

// labelReader returns a function that reads one field of a run's metadata, as filters do.
func labelReader(name string) func(*stored.Run) optionalText {
	return func(r *stored.Run) optionalText {
		value, isSet := event.LabelsIn(r.Metadata)[name]
		return optionalText{value, isSet}
	}
}

// inheritedValues finds one value for each run of a request. That is the run's own, or else that of the run which it resumes or
// retries, or else that of its caller. A run that is deleted or that the credential may not read passes on nothing.
type inheritedValues struct {
	scan    *scan
	allows  reads.Allows
	ownOf   func(*stored.Run) optionalText
	origins map[origin]optionalText // a cache
}

// origin is a run that another one names. The thread tells it from a run that has got its id after it was forgotten.
type origin struct {
	run    event.RunID
	thread event.ThreadID
}

// originsOf returns the runs from which r inherits directly. The earlier one wins.
func originsOf(r *stored.Run) iter.Seq[origin] {
	return func(yield func(origin) bool) {
		if r.Work() != r.ID && !yield(origin{r.Work(), r.Thread}) {
			return
		}
		if r.Caller() != "" {
			yield(origin{r.Caller(), childrun.CallerThread(r.Thread)})
		}
	}
}

// maxCachedOrigins can be small, because the runs of one work start at about the same time.
const maxCachedOrigins = 4096

func newInheritedValues(sc *scan, allows reads.Allows, ownOf func(*stored.Run) optionalText) *inheritedValues {
	return &inheritedValues{scan: sc, allows: allows, ownOf: ownOf, origins: make(map[origin]optionalText)}
}

func (v *inheritedValues) of(ctx context.Context, r *foundRun) (optionalText, error) {
	if exists, err := v.scan.readHeadPaced(ctx, r); !exists || err != nil {
		return optionalText{}, err
	}
	if len(v.origins) >= maxCachedOrigins {
		clear(v.origins)
	}
	return v.ofHead(r.head.Run)
}

func (v *inheritedValues) ofHead(r *stored.Run) (value optionalText, err error) {
	if value = v.ownOf(r); value.isSet {
		return value, nil
	}
	for o := range originsOf(r) {
		if value, err = v.ofOrigin(o); value.isSet || err != nil {
			break
		}
	}
	return value, err
}

func (v *inheritedValues) ofOrigin(o origin) (optionalText, error) {
	if value, isKnown := v.origins[o]; isKnown || !v.allows(event.MayRead, o.run, o.thread) {
		return value, nil
	}
	v.origins[o] = optionalText{} // reused ids can form a cycle
	head, err := read.ListedByID(v.scan.finder.state, o.run)
	if head.Run == nil || head.Thread != o.thread {
		return optionalText{}, err
	}
	value, err := v.ofHead(head.Run)
	v.origins[o] = value
	return value, err
}

// inheritedFilter is a filter for metadata and for the agent that also takes inherited values. It is nil if the request has no such
// filter.
type inheritedFilter struct{ wanted []wantedValue }

// wantedValue is one label, or the agent.
type wantedValue struct {
	label  event.Labels
	agent  event.AgentName
	text   string
	values *inheritedValues
}

func newInheritedFilter(labels event.Labels, agent event.AgentName, sc *scan, allows reads.Allows) *inheritedFilter {
	var wanted []wantedValue
	for name, text := range labels.All() {
		label := event.NewLabels(map[string]string{name: text})
		wanted = append(wanted, wantedValue{label: label, text: text, values: newInheritedValues(sc, allows, labelReader(name))})
	}
	if agent != "" {
		wanted = append(wanted, wantedValue{agent: agent, text: string(agent), values: newInheritedValues(sc, allows, agentOf)})
	}
	if wanted == nil {
		return nil
	}
	return &inheritedFilter{wanted}
}

func (f *inheritedFilter) selects(ctx context.Context, r *foundRun) (bool, error) {
	if f == nil {
		return true, nil
	}
	for _, want := range f.wanted {
		if value, err := want.values.of(ctx, r); err != nil || value != (optionalText{want.text, true}) {
			return false, err
		}
	}
	return true, nil
}
