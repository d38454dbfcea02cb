package stepstest

import (
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/client/steps/internal/probe"
	"github.com/runlog/runlog/event"
)

// This file describes the points at which a host can die, and finds the line of the user's code for each of them. A trial is
// one execution of the agent in a crash test, with at most one crash.

// site is what a point has in common with the same point of another trial.
type site struct {
	kind    probe.Point
	step    string
	inChild bool
	agent   event.AgentName
}

// point is a moment at which a host can die.
type point struct {
	site
	line        line // of the call of the step
	at          time.Time
	inGoroutine bool // a goroutine that the user's code has started has called the step
}

// moments has the words for each kind of point. NAME stands for the name of the step.
var moments = map[probe.Point]string{
	probe.Before: "before the function of the step NAME",
	probe.InText: "inside the text of the step NAME",
	probe.After:  "after the function of the step NAME, before its result is stored",
	probe.Stored: "after the result of the step NAME is stored",
	probe.Waits:  "while the step NAME waits",
	probe.End:    "before the end of the run is stored",
}

// after returns the words for a crash at p, with a space before them. They are empty if p is nil.
func (p *point) after() string {
	if p == nil {
		return ""
	}
	text := " after a crash " + strings.Replace(moments[p.kind], "NAME", p.step, 1)
	if p.inChild {
		// The name of the child's agent can be empty. TrimRight then removes the space before it.
		text += strings.TrimRight(" in the child "+string(p.agent), " ")
	}
	return text + string(p.line)
}

// line is a location in the user's program, in the form " (agent.go:12)". It is empty if the location is unknown.
type line string

// caller is what the stack of a goroutine says about the call of a step or of an effect.
type caller struct {
	line line
	// inAgent and inStep say that it is the goroutine of the agent, or that of a step's function. If both are false, the
	// user's code has started the goroutine.
	inAgent, inStep bool
}

var stepsPath = reflect.TypeFor[steps.Step]().PkgPath()

// findCaller inspects the stack of the calling goroutine. The line is that of the innermost frame outside runlog and the runtime.
func findCaller() (c caller) {
	stack := make([]uintptr, 1024)
	frames := runtime.CallersFrames(stack[:runtime.Callers(2, stack)])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		name, inSteps := strings.CutPrefix(f.Function, stepsPath+".")
		// In package steps, callAgent calls the agent, and probedWork wraps the function of a step.
		c.inAgent = c.inAgent || inSteps && strings.Contains(name, "callAgent")
		c.inStep = c.inStep || inSteps && strings.Contains(name, "probedWork")
		if ours := inSteps || strings.HasPrefix(f.Function, stepsPath+"/stepstest.") || strings.HasPrefix(f.Function, "runtime."); !ours && c.line == "" {
			c.line = line(fmt.Sprintf(" (%s:%d)", filepath.Base(f.File), f.Line))
		}
	}
	return c
}
