package proptest

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/proptest/conversation"
)

// runScript is what the hosts of a run write, and what readers must get at its end.
type runScript struct {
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
	for _, raw := range run.Events {
		e, err := event.ParseEvent([]byte(raw))
		if err != nil {
			panic(err)
		}
		s.events = append(s.events, e)
	}
	return s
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
