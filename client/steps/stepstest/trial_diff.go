package stepstest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// comparison finds the first difference between two trials, and puts it into words. A trial is one execution of the agent in a
// crash test. got is usually a trial with a crash, and want is one without. It compares their runs first, and then their effects
// (trial_diff_effects.go). A differing key of an effect counts only if want and again agree on it, because it can be random.
type comparison struct {
	got, want *report
	again     *report // a second trial like want, or nil
	there     string  // names want in a message, such as "without a crash"
}

// difference is in plain words. advice can be empty.
type difference struct{ text, advice string }

// difference returns nil if there is none.
func (c comparison) difference() *difference {
	if slices.ContainsFunc(c.got.cutOff, c.got.isCutOffForGood) {
		// The crash has cut off a step with NoRepeat. That step fails, so the runs may differ.
		return c.inEffectsOfCutOffSteps()
	}
	if text := c.inRuns(); text != "" {
		return &difference{text: text}
	}
	return c.inEffects()
}

// inRuns pairs the runs of both trials by their names (who), and describes the first difference. It returns "" if there is none.
func (c comparison) inRuns() string {
	left := slices.Clone(c.got.runs)
	for _, want := range c.want.runs {
		at := slices.IndexFunc(left, func(r runReport) bool { return r.who == want.who })
		if at < 0 {
			return fmt.Sprintf("The test lacks %s, which exists %s.", cut(want.who), c.there)
		}
		switch text := c.inRun(left[at], want); {
		case text == "":
			left = slices.Delete(left, at, at+1)
		case want.who == "": // the first run, which has no name
			return text
		default:
			return fmt.Sprintf("In %s: %s", cut(want.who), text)
		}
	}
	if len(left) > 0 {
		return fmt.Sprintf("The test has %s, which does not exist %s.", cut(left[0].who), c.there)
	}
	return ""
}

func (c comparison) inRun(got, want runReport) string {
	if got.status != want.status || got.code != want.code {
		return c.but("The status is", got.ending(), want.ending())
	}
	if !reflect.DeepEqual(got.result, want.result) {
		path, value, other := firstChange(got.result, want.result)
		if path != "" {
			path = " at " + path
		}
		return c.but("The result"+path+" is", show(value), show(other))
	}
	anyOrder := got.parallel || want.parallel // steps in goroutines write their messages in no fixed order
	if text := c.inTranscript(got.transcript, want.transcript, anyOrder); text != "" {
		return text
	}
	if !slices.Equal(got.interrupts, want.interrupts) {
		return c.but("The interrupts are", "["+strings.Join(got.interrupts, ",")+"]", "["+strings.Join(want.interrupts, ",")+"]")
	}
	return ""
}

func (r runReport) ending() string {
	if r.failure == "" {
		return string(r.status)
	}
	return fmt.Sprintf("%s (%s)", r.status, r.failure)
}

// inTranscript compares the messages first without their order. The order matters only if anyOrder is false.
func (c comparison) inTranscript(got, want []string, anyOrder bool) string {
	changed := func(at int, message string) string {
		return c.but(fmt.Sprintf("Message %d of the transcript is", at+1), got[at], message)
	}
	switch lacking, additional := without(want, got), without(got, want); {
	case len(lacking) > 0 && len(additional) > 0:
		return changed(slices.Index(got, additional[0]), lacking[0])
	case len(lacking) > 0:
		return fmt.Sprintf("The transcript lacks the message %s.", cut(lacking[0]))
	case len(additional) > 0:
		return fmt.Sprintf("The transcript has the additional message %s.", cut(additional[0]))
	}
	for at := range got {
		if got[at] != want[at] && !anyOrder {
			return changed(at, want[at])
		}
	}
	return ""
}

// but makes a sentence such as "The status is failed, but completed without a crash."
func (c comparison) but(subject, got, want string) string {
	return fmt.Sprintf("%s %s, but %s %s.", subject, cut(got), cut(want), c.there)
}
