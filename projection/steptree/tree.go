package steptree

import (
	"cmp"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/failedstep"
)

// Builder collects the step records of one run, and builds their tree.
type Builder struct {
	run          event.Run
	steps        []*step // in the order of their first start
	named        map[string]*step
	hosts        map[event.Epoch]event.HolderID
	failure      *event.AgentFailure
	failedStep   failedstep.Finder
	returned     string // the result of the agent, as JSON
	instructions instructionSet
	omitted      int // the number of steps that shrink has removed
	bytes        int // of all steps; see [step.size]
}

// New returns an empty tree of a run. If the run has failed, it must have its Error.
func New(run event.Run) *Builder {
	b := &Builder{run: run, named: map[string]*step{}, hosts: map[event.Epoch]event.HolderID{}}
	for _, h := range run.EarlierHolders {
		b.hosts[h.Epoch] = h.Holder
	}
	if run.Lease != nil {
		b.hosts[run.Epoch] = run.Lease.Holder
	}
	return b
}

// Add reads the next step record. It keeps no part of r.Raw.
func (b *Builder) Add(r event.Record) {
	content := scan.Field(r.Raw, "event")
	if !scan.IsObject(content) {
		return
	}
	f := fieldsOf(content)
	b.addAgentOutcome(f)
	b.failedStep.Add(r.Raw)
	// {"told":NAME,…} has the instructions that a model got in a step. The tree has each text once, and the step has its key.
	if s := b.named[f.text("told")]; s != nil {
		b.change(s, func() { s.Told = b.instructions.add(f) })
	}
	// The record of a model call names its step.
	if s := b.named[f.text("in")]; s != nil {
		b.change(s, func() { s.addModelCall(f, r.Epoch) })
	}
	b.addToStep(r, f)
}

// addAgentOutcome stores the exception or the result of the agent, if a record has one.
func (b *Builder) addAgentOutcome(f fields) {
	if failure := f["failure"]; scan.IsObject(failure) {
		text := func(name string) string { return cut(textOf(scan.Field(failure, name)), maxStackBytes) }
		b.failure = &event.AgentFailure{Name: text("name"), Message: text("message"), Stack: text("stack")}
	}
	if returned := f["returned"]; returned != nil {
		b.returned = shortened(string(returned), maxStackBytes)
	}
}

// agentFailure returns the exception of the agent with its step, or nil. Old hosts have stored no exception, so the error of the
// step stands in.
func (b *Builder) agentFailure() *event.AgentFailure {
	if b.run.Error == nil {
		return b.failure
	}
	step := b.failedStep.Step(*b.run.Error)
	if step.Name == "" {
		return b.failure
	}
	failure := *cmp.Or(b.failure, &event.AgentFailure{Message: step.Error})
	failure.Step, failure.StepGuessed = cut(step.Name, maxStackBytes), step.IsGuessed
	return &failure
}

// addToStep applies a record that begins or ends an attempt of a step. It ignores other records.
func (b *Builder) addToStep(r event.Record, f fields) {
	what, name := f.transition()
	s := b.named[name]
	switch {
	case s != nil:
	case what == attemptBegins:
		s = b.insert(name, r)
	case what == stepEnds && b.mayHaveBegunEarlier(name):
		s = b.insert(name, r)
		// This run has only the end of the step. Start an attempt, so that the record has one to end.
		b.change(s, func() { s.begin(r, nil) })
	default:
		return
	}
	if what == attemptBegins {
		b.change(s, func() { s.begin(r, f) })
		if host := f.text("host"); host != "" {
			b.hosts[r.Epoch] = event.HolderID(cut(host, event.MaxIDBytes))
		}
	} else {
		b.change(s, func() { s.end(what, r, f) })
	}
	// The tree may grow to twice its limits, so that it need not shrink after each record.
	if len(b.steps) > 2*maxSteps || b.bytes > 2*maxBytes {
		b.shrink()
	}
}

// mayHaveBegunEarlier reports whether a step without a begin record can have one in the failed run that this run retries, as a wait
// or an interrupted step can. LangGraph's records below %graph never have one, and are no steps.
func (b *Builder) mayHaveBegunEarlier(name string) bool {
	return b.run.RetryOf != "" && !strings.Contains("/"+name, "/%graph")
}

// change calls update, which changes s, and keeps b.bytes up to date.
func (b *Builder) change(s *step, update func()) {
	b.bytes -= s.size()
	update()
	b.bytes += s.size()
}

// unescaper decodes the label in a step's name.
var unescaper = strings.NewReplacer("%25", "%", "%2F", "/", "%23", "#")

// insert adds a step below the nearest known step around it. A name is a path, such as "plan#1/tool:CALL#1".
func (b *Builder) insert(name string, first event.Record) *step {
	s := &step{Name: name, Offset: first.Offset, StartedAt: first.Time}
	for outer := name; s.parent == nil && strings.Contains(outer, "/"); {
		outer = outer[:strings.LastIndexByte(outer, '/')]
		s.parent = b.named[outer]
	}
	if s.parent != nil {
		s.Parent = s.parent.Name
		s.parent.children++
	}
	label, _, _ := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "#")
	s.Label = unescaper.Replace(label)
	if kind, id, _ := strings.Cut(s.Label, ":"); kind == "tool" || kind == "execute" || s.onlyStoresResult() {
		s.ToolCallID = id
	}
	b.steps, b.named[name], b.bytes = append(b.steps, s), s, b.bytes+s.size()
	return s
}

// Run has what a tree needs from its run, beside the records.
type Run interface {
	// Event returns the event at an offset.
	Event(at event.Offset) ([]byte, error)
	// HasChild reports whether the step with this name has created a child run.
	HasChild(name string) (bool, error)
}

// Tree removes old steps from the builder until it is within its limits, and returns the tree of the remaining steps.
func (b *Builder) Tree(run Run) (event.StepTree, error) {
	b.shrink()
	tree := event.StepTree{Steps: make([]event.Step, len(b.steps)), StepsOmitted: b.omitted, Failure: b.agentFailure(), Tail: b.run.Tail}
	tree.Told, tree.Returned = b.instructions.entries, b.returned
	readBytes := 0
	// The result of a tool is in an event of the run. The newest steps get theirs first, before maxReadBytes is used up.
	for i, s := range slices.Backward(b.steps) {
		if s.resultAt != 0 && readBytes < maxReadBytes {
			raw, err := run.Event(s.resultAt)
			if err != nil {
				return event.StepTree{}, err
			}
			s.setToolResult(raw)
			readBytes += len(raw)
		}
		for attempt := range s.Attempts {
			s.Attempts[attempt].Host = b.hosts[s.Attempts[attempt].Epoch]
		}
		out := s.Step
		out.Usage, out.TokensIncomplete = s.tokens.list(), s.TokensIncomplete || s.hasLostCall(&b.run)
		var err error
		if out.Status, err = b.status(s, run); err != nil {
			return event.StepTree{}, err
		}
		tree.Steps[i] = out
	}
	return tree, nil
}
