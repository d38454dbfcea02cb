package continuation

import (
	"cmp"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/event/scan"
)

// This file builds the result of [Find]: the steps that a run continues from earlier runs, as its host gets them. Until here, the
// package has worked with records without their content, which can be large. An [excerpt] now reads that from the log.
//
// For example, run A has begun a tool as "tool:c1#1" and failed. Run B has begun it as "loop#1/tool:c1#1" and failed too. The host
// of run C gets one step with the records of both runs, all under A's name.

// mergedStep is a step with the records that the host gets.
type mergedStep struct {
	*step
	entries []entry // of all earlier runs, with those of the steps inside it
	outcome *entry  // the entry with the step's own result, failure or interruption, or nil
}

// render reads the content of the steps' records, and returns the steps as hosts get them.
func render(log Log, steps []*step, kept keptOutcomes) (out reads.EarlierSteps, err error) {
	var x excerpt
	merged := make([]mergedStep, len(steps))
	for i, s := range steps {
		merged[i].step = s
		merged[i].entries, merged[i].outcome = s.merge()
		if err := x.wantStep(merged[i]); err != nil {
			return out, err
		}
	}
	if err := x.read(log); err != nil {
		return out, err
	}
	for _, s := range merged {
		step := x.renderStep(s)
		if step.Kept = kept.has(s); step.Kept && kept.undoneIn != nil && s.outcome.kind == success {
			out.UndoneIn = kept.undoneIn.ID
		}
		out.Steps = append(out.Steps, step)
	}
	for _, r := range x.runs {
		out.Runs = append(out.Runs, r.ID)
	}
	return out, nil
}

// wantStep selects the events of a step for the next read.
func (x *excerpt) wantStep(s mergedStep) error {
	for _, e := range s.entries {
		if err := x.wantRecord(e.part.run, e.record); err != nil {
			return err
		}
	}
	// A tool's TOOL_CALL_RESULT that the transcript lacks must be read, too.
	if s.lacksStoredResult() {
		x.want(s.outcome.part.run, s.outcome.resultOffset)
	}
	return nil
}

func (x *excerpt) renderStep(s mergedStep) event.EarlierStep {
	// The host computes the step's idempotency key from the run and the name with which it first began. For a run that is a
	// retry, the original run (First) counts.
	// A part is what one run has stored about the step, and the oldest comes first.
	first := s.parts[0]
	out := event.EarlierStep{RunID: cmp.Or(first.run.First, first.run.ID), Name: first.name, Records: []event.EarlierRecord{}}
	for _, e := range s.entries {
		content := x.content(e)
		if e.part.name != first.name {
			content = renamed(content, e.kind.nameField(), first.name+e.relativeName())
		}
		out.Records = append(out.Records, event.EarlierRecord{Event: content, Events: x.eventsOf(e.part.run, e.record)})
	}
	if s.isTool() {
		x.addToolCall(&out, s)
	}
	return out
}

// content returns the content of a step record that was read.
func (x *excerpt) content(e entry) []byte {
	return scan.Field(x.events[eventRef{e.part.run, e.offset}], "event")
}

// renamed returns the content of a record with another name, and keeps all other bytes.
func renamed(content []byte, field, name string) []byte {
	old := scan.Field(content, field)
	at := scan.Offset(content, old)
	return slices.Concat(content[:at], quote(name), content[at+len(old):])
}
