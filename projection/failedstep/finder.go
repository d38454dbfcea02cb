package failedstep

import (
	"bytes"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// The limits of a [Finder]. If it has dropped a failure, its result can be the step around the innermost one.
const (
	maxFailures   = 256
	maxErrorBytes = 2000
	maxNameBytes  = 4096
)

// Finder reads the step records of one run. The zero value is ready for use.
type Finder struct {
	failures []stepFailure // the newest last
	thrown   *exception    // of the agent
}

// stepFailure is the outcome of a step that has failed or was interrupted.
type stepFailure struct {
	name       string
	text       string // the beginning of its error
	inner      string // the step inside it whose error it has passed on, or ""
	isFollowed bool   // another step has begun after it
}

// exception is what the agent has thrown.
type exception struct {
	text       string // its message and its stack
	by         []string
	isRecorded bool
}

// Step is the step whose error has ended a run. The zero value means that there is none.
type Step struct {
	Name      string // in full, such as "order#1/charge#2"
	Error     string // the beginning of its error, unless an earlier run has its record
	IsGuessed bool
}

// Add reads the next step record. It keeps no part of raw.
func (f *Finder) Add(raw []byte) {
	// Most runs have no failure, so this saves parsing nearly all records.
	if len(f.failures) == 0 && !bytes.Contains(raw, []byte(`"error"`)) && !bytes.Contains(raw, []byte(`"failure"`)) {
		return
	}
	content := scan.Field(raw, "event")
	fields := scan.Fields(content)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		switch string(name) {
		case "begin":
			f.addBegin(textOf(value))
			return
		case "step":
			f.addOutcome(textOf(value), content)
			return
		case "failure":
			f.addException(value, content)
			return
		}
	}
}

// addBegin forgets an earlier failure of the step, which runs again because the step around it does.
func (f *Finder) addBegin(name string) {
	f.forget(name)
	for i := len(f.failures) - 1; i >= 0 && !f.failures[i].isFollowed; i-- {
		f.failures[i].isFollowed = true
	}
}

func (f *Finder) addOutcome(name string, content []byte) {
	text := scan.Field(content, "error")
	if !scan.IsString(text) || len(name) > maxNameBytes {
		return
	}
	failure := stepFailure{name: name, text: beginningOf(textOf(text))}
	by, _ := NamedBy(content)
	// A step can also wrap the error of one beside it, as a failed fallback does. Its own failure has then ended the function.
	isInside := func(other string) bool { return strings.HasPrefix(other, name+"/") && len(other) <= maxNameBytes }
	if i := slices.IndexFunc(by, isInside); i >= 0 {
		failure.inner = by[i]
	}
	if f.forget(name); len(f.failures) == maxFailures {
		f.failures = slices.Delete(f.failures, 0, 1)
	}
	f.failures = append(f.failures, failure)
}

func (f *Finder) addException(failure, content []byte) {
	if !scan.IsObject(failure) {
		return
	}
	f.thrown = &exception{text: textOf(scan.Field(failure, "message")) + "\n" + textOf(scan.Field(failure, "stack"))}
	f.thrown.by, f.thrown.isRecorded = NamedBy(content)
}

func (f *Finder) forget(name string) {
	f.failures = slices.DeleteFunc(f.failures, func(s stepFailure) bool { return s.name == name })
}

func beginningOf(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxErrorBytes)], ""))
}

// Step returns the innermost step whose error has ended the run. runError is that of the run, which has ended with it.
func (f *Finder) Step(runError event.RunError) Step {
	switch {
	case f.thrown == nil || !f.thrown.isRecorded:
		guess := f.guess(runError)
		step := f.innermost(guess)
		step.IsGuessed = guess != ""
		return step
	case len(f.thrown.by) > 0:
		return f.innermost(f.thrown.by[0])
	}
	return Step{}
}

// innermost follows the error of a step to where it was thrown. Each name is longer than the one before, so the walk ends.
func (f *Finder) innermost(name string) Step {
	i := slices.IndexFunc(f.failures, func(s stepFailure) bool { return s.name == name })
	switch {
	case i < 0 || name == "":
		return Step{Name: name}
	case f.failures[i].inner != "":
		return f.innermost(f.failures[i].inner)
	}
	return Step{Name: name, Error: f.failures[i].text}
}

// Size estimates the finder's memory in bytes.
func (f *Finder) Size() (n int) {
	for _, s := range f.failures {
		n += len(s.name) + len(s.text) + len(s.inner) + 64
	}
	return n
}
