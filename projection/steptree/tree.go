package steptree

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Builder collects the step records of one run, and builds their tree.
type Builder struct {
	run          event.Run
	steps        []*step // in the order of their first start
	named        map[string]*step
	hosts        map[event.Epoch]event.HolderID
	failure      *event.AgentFailure
	returned     string // the result of the agent, as JSON
	instructions instructionSet
	omitted      int // the number of steps that shrink has removed
	bytes        int // of all steps; see [step.size]
}

// step is a step while its records are read. Its Status is empty until it has an outcome.
type step struct {
	event.Step
	parent             *step
	children           int          // that are in the tree
	awaitsRetry        bool         // an attempt has failed, and the next one has not begun
	resultAt           event.Offset // of the TOOL_CALL_RESULT that has its value, or 0
	tokens             tokens
	innerHasUsageNotes bool // a step inside it has tokens in its notes; see [step.addTokens]
}

// New returns an empty tree of a run.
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

// Add reads the next step record. It keeps no part of r.Raw. These fields say what a record is about:
//
//	begin      an attempt of the step with this name starts
//	retry      an attempt has failed, and another one follows
//	step       the step has its outcome
//	cancelled  the step is cancelled
//	told       the instructions that a model got in this step. The step's Told is their key in the tree's Told
//	failure    the exception of the agent itself
//	returned   the result of the agent
//
// Each change of a step stands between a subtraction and an addition of its size, which keep b.bytes up to date.
func (b *Builder) Add(r event.Record) {
	content := scan.Member(r.Raw, "event")
	if !scan.IsObject(content) {
		return
	}
	f := fields{}
	it := scan.Members(content)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		f[string(scan.Text(name))] = value
	}
	b.addAgentOutcome(f)
	if s := b.named[f.text("told")]; s != nil {
		b.bytes -= s.size()
		s.Told = b.instructions.add(f)
		b.bytes += s.size()
	}
	b.addToStep(r, f)
}

// addAgentOutcome stores the exception or the result of the agent, if a record has one.
func (b *Builder) addAgentOutcome(f fields) {
	if failure := f["failure"]; scan.IsObject(failure) {
		text := func(name string) string { return cut(textOf(scan.Member(failure, name)), maxStackBytes) }
		b.failure = &event.AgentFailure{Name: text("name"), Message: text("message"), Stack: text("stack")}
	}
	if returned := f["returned"]; returned != nil {
		b.returned = shortened(string(returned), maxStackBytes)
	}
}

// addToStep applies a record that begins or ends an attempt of a step. It ignores other records.
func (b *Builder) addToStep(r event.Record, f fields) {
	name := cmp.Or(f.text("step"), f.text("begin"), f.text("retry"), f.text("cancelled"))
	begins := name != "" && f.text("step") == "" && f.text("begin") != ""
	s := b.named[name]
	if s == nil && begins {
		s = b.insert(name, r)
	} else if s == nil && b.run.RetryOf != "" && f.text("step") != "" && !strings.Contains("/"+name, "/%graph") {
		// If this run retries a failed run, a step can have an outcome without a "begin": a wait or an interrupted step that has
		// begun in the failed run. The condition excludes the records below %graph, which LangGraph's adapter writes.
		s = b.insert(name, r)
		b.bytes -= s.size()
		s.begin(r, nil)
		b.bytes += s.size()
	}
	if s == nil {
		return
	}
	b.bytes -= s.size()
	if begins {
		s.begin(r, f)
		if host := f.text("host"); host != "" {
			b.hosts[r.Epoch] = event.HolderID(cut(host, event.MaxIDBytes))
		}
	} else {
		s.end(r, f)
	}
	b.bytes += s.size()
	// The tree may grow to twice its limits, so that it need not shrink after each record.
	if len(b.steps) > 2*maxSteps || b.bytes > 2*maxBytes {
		b.shrink()
	}
}

// unescaper decodes the label in a step's name.
var unescaper = strings.NewReplacer("%25", "%", "%2F", "/", "%23", "#")

// insert adds a step below the nearest known step around it. A name is a path, such as "plan#1/tool:CALL#1".
func (b *Builder) insert(name string, first event.Record) *step {
	s := &step{Step: event.Step{Name: name, Offset: first.Offset, StartedAt: first.Time}}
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
	if id, ok := strings.CutPrefix(s.Label, "tool:"); ok {
		s.ToolCallID = id
	}
	b.steps, b.named[name], b.bytes = append(b.steps, s), s, b.bytes+s.size()
	return s
}

// begin starts an attempt, and clears the step's outcome. There can be one, because a failed step runs again when the step around
// it does.
func (s *step) begin(r event.Record, f fields) {
	if len(s.Attempts) == maxAttempts {
		s.Attempts, s.AttemptsOmitted = slices.Delete(s.Attempts, 0, 1), s.AttemptsOmitted+1
	}
	s.Attempts = append(s.Attempts, event.StepAttempt{Epoch: r.Epoch, StartedAt: r.Time})
	s.Status, s.EndedAt, s.Until, s.awaitsRetry = "", 0, event.Time(f.number("until")), false
	s.Error, s.Stack, s.Result, s.ResultBytes, s.resultAt, s.Answer = "", "", nil, 0, 0, nil
}

// end reads a record that ends an attempt or the step.
func (s *step) end(r event.Record, f fields) {
	interrupted := string(f["interrupted"]) == "true"
	if a := &s.Attempts[len(s.Attempts)-1]; a.EndedAt == 0 && !interrupted {
		// The start record of a quick step is stored together with its result, so its time is too late. tookMs gives the real
		// start. The time stays above 0, however large tookMs is.
		a.StartedAt = max(min(a.StartedAt, r.Time-event.Time(f.number("tookMs"))), 1)
		a.EndedAt, a.Error = r.Time, cut(f.text("error"), maxTextBytes)
		s.StartedAt = min(s.StartedAt, a.StartedAt)
	}
	s.addTokens(f)
	failed := scan.IsString(f["error"])
	if failed {
		s.Error, s.Stack = cut(f.text("error"), maxStackBytes), cmp.Or(cut(f.text("stack"), maxStackBytes), s.Stack)
	}
	s.EndedAt = r.Time
	switch {
	// Only the attempt has ended. "until" is the time of the next one.
	case f.text("step") == "" && f.text("retry") != "":
		s.Status, s.EndedAt, s.Until, s.awaitsRetry = "", 0, event.Time(f.number("until")), true
	// The record has "cancelled".
	case f.text("step") == "":
		s.Status = event.StepCancelled
	case interrupted:
		s.Status = event.StepInterrupted
	case failed:
		s.Status = event.StepFailed
	default:
		s.Status = event.StepFinished
		// The value of a tool is not in the record, but in the TOOL_CALL_RESULT directly before it. [Builder.Tree] reads that event.
		if f.text("result") != "" && r.Offset > 0 {
			s.resultAt = r.Offset - 1
		} else if value := f["value"]; value != nil {
			s.setResult(string(value))
			s.Answer = replyOf(s.Label, value) // the model's reply; nil unless the step is a model call
		}
	}
}

func (s *step) setResult(whole string) {
	s.Result, s.ResultBytes = new(cut(whole, maxTextBytes)), len(whole)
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
	tree := event.StepTree{Steps: make([]event.Step, len(b.steps)), StepsOmitted: b.omitted, Failure: b.failure, Tail: b.run.Tail}
	tree.Told, tree.Returned = b.instructions.entries, b.returned
	read := 0
	// The newest steps come first, so that they get their results before maxReadBytes is used up.
	for i, s := range slices.Backward(b.steps) {
		if s.resultAt != 0 && read < maxReadBytes {
			raw, err := run.Event(s.resultAt)
			if err != nil {
				return event.StepTree{}, err
			}
			if content := scan.Member(raw, "content"); scan.IsString(content) {
				s.setResult(textOf(content))
			} else if content != nil {
				s.setResult(string(content))
			}
			read += len(raw)
		}
		for attempt := range s.Attempts {
			s.Attempts[attempt].Host = b.hosts[s.Attempts[attempt].Epoch]
		}
		out := s.Step
		out.Usage = s.tokens.list()
		var err error
		if out.Status, err = b.status(s, run); err != nil {
			return event.StepTree{}, err
		}
		tree.Steps[i] = out
	}
	return tree, nil
}

// fields has the JSON values of a record, by their names.
type fields map[string][]byte

func (f fields) text(name string) string { return textOf(f[name]) }

// number returns a field that is a time or a duration, or 0.
func (f fields) number(name string) int64 {
	n, err := strconv.ParseFloat(string(f[name]), 64)
	if err != nil || n < 0 || n > 1<<53 {
		return 0
	}
	return int64(n)
}

// textOf returns the text of a JSON string. It is empty for any other value.
func textOf(value []byte) string {
	if !scan.IsString(value) {
		return ""
	}
	return string(scan.Text(value[1 : len(value)-1]))
}
