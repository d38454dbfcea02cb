package proptest

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/conversation"
)

// runScript is what the hosts of a run write, and what readers must get at its end.
type runScript struct {
	earlier  [][]event.Event // the runs before it in its thread
	events   []event.Event
	grammar  event.Grammar
	ending   conversation.Ending
	expected projections // never computed by runlog
}

func scriptOf(c conversation.Conversation) runScript {
	run := c.Run()
	s := runScript{ending: c.Ending, expected: projections{
		transcriptView: run.Transcript, toolsView: run.Tools, stateView: run.State, terminalView: run.Terminal,
	}}
	s.events = parseAll(run.Events)
	return s
}

// scriptInThread returns the script of a run that continues the thread's runs before it. TestProjectionsOfThreads checks what readers
// get from an uninterrupted thread.
func scriptInThread(thread conversation.WrittenThread, run int) runScript {
	runs := eventsOf(thread)
	s := runScript{events: runs[run], earlier: runs[:run]}
	if thread.Lenient {
		s.grammar = event.GrammarLenient
	}
	return s
}

func parseAll(raws []string) (events []event.Event) {
	for _, raw := range raws {
		e, err := event.ParseEvent([]byte(raw))
		if err != nil {
			panic(err)
		}
		events = append(events, e)
	}
	return events
}

// views returns what a test compares.
func (s runScript) views() []servedView {
	if len(s.earlier) == 0 {
		return runViews
	}
	return slices.Concat(runViews, branchViews)
}

func (s runScript) endedByHost() bool { return s.events[len(s.events)-1].Header.Type.Terminal() }

// offsets returns the number of offsets at which the run is open, and so can be taken over.
func (s runScript) offsets() int {
	if s.endedByHost() {
		return len(s.events)
	}
	return len(s.events) + 1
}

// uninterrupted is what the nodes serve for a run with a single host.
type uninterrupted struct {
	atOffset []projections
	atEnd    projections
}

// writeUninterrupted lets one host write the whole script. The nodes must then serve what the script expects.
func writeUninterrupted(nodes threeNodes, run runScript) (u uninterrupted, err error) {
	r := startRun(nodes, run, "uninterrupted")
	for offset := range run.offsets() {
		r.writeUpTo(offset)
		u.atOffset = append(u.atOffset, r.read())
	}
	r.writeToEnd()
	r.requireAllNodesServe(run.expected)
	u.atEnd = r.read()
	return u, r.close()
}
