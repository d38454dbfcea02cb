package earlier

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// exception is what the function of a scope has thrown.
type exception struct {
	text string
	by   []string // the steps whose errors it has. Older hosts do not say that
	// meant says that the agent has thrown it on purpose. It is no error of the language, and none of runlog.
	meant bool
}

// faults are the names of the exceptions with which the three languages report a fault in the code.
var faults = []string{
	"TypeError", "ReferenceError", "RangeError", "SyntaxError",
	"AttributeError", "NameError", "UnboundLocalError", "KeyError", "IndexError", "ZeroDivisionError", "ImportError", "ModuleNotFoundError",
	"panic",
}

// parseException reads the record of an agent's failure. ok is false for other records.
func parseException(content []byte) (e exception, ok bool) {
	failure := scan.Member(content, "failure")
	if !scan.IsObject(failure) {
		return e, false
	}
	return exception{text: textOf(failure, "message"), by: namesOf(content), meant: !slices.Contains(faults, textOf(failure, "name"))}, true
}

// maxCauses limits the work for one record. The packages name no more steps.
const maxCauses = 100

// namesOf returns the member "by" of a record.
func namesOf(content []byte) (names []string) {
	by := scan.Elements(scan.Member(content, "by"))
	for name, ok := by.Next(); ok && len(names) < maxCauses; name, ok = by.Next() {
		names = append(names, text(name))
	}
	return names
}

// causes returns the steps whose failures have ended the scope's function, in the order of their ends. If the exception
// names none, this is the last step whose error it quotes.
func (s *scope) causes(e exception) (causes []*call) {
	for _, name := range e.by {
		if c := s.byName[name]; c != nil && c.failed() && !slices.Contains(causes, c) {
			causes = append(causes, c)
		}
	}
	if len(causes) > 0 {
		slices.SortFunc(causes, func(a, b *call) int { return a.ended.place - b.ended.place })
		return causes
	}
	return s.lastFailed(func(c *call) bool { return c.thrown().text != "" && strings.Contains(e.text, c.thrown().text) })
}

// hiddenCause returns the step whose failure the agent has probably turned into an exception of its own, or nothing. The failure
// of a tool does not count, because a model has got it as a result. With insists, each failure counts.
func (s *scope) hiddenCause(e exception, insists bool) []*call {
	return s.lastFailed(func(c *call) bool {
		_, isTool := callOf(c.name)
		wasSeen := c.failures[0].kind != cancel && !c.isCancelled() && !c.isGivenUp()
		return wasSeen && (insists || e.meant && !isTool && !ofPackage(c.name))
	})
}

// lastFailed returns the step that has failed last among those that match, or nothing.
func (s *scope) lastFailed(matches func(*call) bool) (last []*call) {
	for _, c := range s.calls {
		if c.failed() && matches(c) && (last == nil || c.ended.place > last[0].ended.place) {
			last = []*call{c}
		}
	}
	return last
}

// thrown returns what the function of a failed step has thrown.
func (c *call) thrown() exception {
	for _, m := range slices.Backward(c.failures) {
		if m.kind == failure {
			return m.thrown
		}
	}
	return exception{}
}

// ending says how the function of a scope has failed.
type ending struct {
	// causes has the innermost steps whose failures have ended it, or that a timeout has cut off.
	causes []string
	// laterStep is a step that began between such a failure and the throw, or "".
	laterStep string
}

// addTo adds what the causes say about a scope, and about the scopes inside them.
func (s *scope) addTo(e *ending, causes []*call) {
	for _, c := range causes {
		if inner := c.inner.causes(c.thrown()); len(inner) > 0 {
			c.inner.addTo(e, inner)
		} else {
			e.causes = append(e.causes, c.name)
		}
	}
	for _, c := range s.calls {
		if e.laterStep != "" || len(causes) == 0 {
			return
		}
		if c.ordered && !c.late && c.called.after(causes[0].ended) && !slices.Contains(causes, c) && !ofPackage(c.name) {
			e.laterStep = c.name
		}
	}
}

// cutOff returns the innermost steps of a scope that have no end.
func (s *scope) cutOff() (names []string) {
	for _, c := range s.calls {
		if inner := c.inner.cutOff(); c.open() && len(inner) > 0 {
			names = append(names, inner...)
		} else if c.open() && c.ordered && !c.timer {
			names = append(names, c.name)
		}
	}
	return names
}

// ofPackage reports whether a package has made the step for its own records. Such a step has no effect.
func ofPackage(name string) bool {
	rest, escaped := strings.CutPrefix(lastPart(name), "%")
	return escaped && !strings.HasPrefix(rest, "25") && !strings.HasPrefix(rest, "2F") && !strings.HasPrefix(rest, "23")
}
