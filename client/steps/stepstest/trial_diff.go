package stepstest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// comparison finds the first difference between two trials, and puts it into words. A trial is one execution of the agent in a
// crash test. got is usually a trial with a crash, and want is one without. It compares their runs first, and then their effects.
type comparison struct {
	got, want *report
	again     *report // a second trial like want, or nil
	there     string  // names want in a message, such as "without a crash"
}

// difference is in plain words. advice can be empty.
type difference struct{ text, advice string }

// difference returns nil if there is none.
func (c comparison) difference() *difference {
	// cutOff has the steps that the crash has cut off.
	if slices.ContainsFunc(c.got.cutOff, c.got.isCutOffForGood) {
		// The crash has cut off a step with NoRepeat. That step fails, so the runs may differ.
		return c.afterInterruption()
	}
	if text := c.inRuns(); text != "" {
		return &difference{text: text}
	}
	return c.inEffects()
}

// afterInterruption compares the trials after the crash has cut off a step with NoRepeat. It only checks that the effects of
// that step have not happened more often than in want.
func (c comparison) afterInterruption() *difference {
	for _, e := range c.got.effects {
		// e.during has the steps whose functions ran at the time of the effect.
		if slices.ContainsFunc(e.during, c.got.isCutOffForGood) && len(c.got.keysOf(e.name)) > len(c.want.keysOf(e.name)) {
			return &difference{c.counts(e.name, e.line), "The crash has interrupted a step with NoRepeat, and the agent has done " +
				"its work again. Nobody knows whether such a step had its effect."}
		}
	}
	return nil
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
		// Only the first run has no name.
		case want.who == "":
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
	// parallel says that the messages of a run have no fixed order.
	if text := c.inTranscript(got.transcript, want.transcript, got.parallel || want.parallel); text != "" {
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

func (c comparison) inEffects() *difference {
	compared := map[string]bool{}
	for _, e := range slices.Concat(c.want.effects, c.got.effects) {
		if compared[e.name] {
			continue
		}
		compared[e.name] = true
		got, want := c.got.keysOf(e.name), c.want.keysOf(e.name)
		switch {
		case len(got) > len(want) && c.got.crash != nil:
			// The effect has happened more often after the crash, so the new host has repeated it.
			line, advice := c.got.explainRepeat(e.name)
			return &difference{c.counts(e.name, line), advice}
		case len(got) != len(want):
			return &difference{text: c.counts(e.name, e.line)}
		case !slices.Equal(got, want) && c.again != nil && slices.Equal(want, c.again.keysOf(e.name)):
			// Only the keys differ. That counts if both trials without a crash agree on them, because they are random otherwise.
			// The message names the line of the call in the user's program: that from got, if it has one.
			subject := fmt.Sprintf("The effect %q%s has the key", e.name, cmp.Or(c.got.effects.named(e.name).line(), e.line))
			return &difference{text: c.but(subject, show(without(got, want)[0]), show(without(want, got)[0]))}
		}
	}
	return nil
}

// keysOf returns the sorted keys of an effect. It masks the ids in them, which are new in each trial, so that two trials can
// share them.
func (r *report) keysOf(name string) []string {
	keys := r.effects.named(name).keys()
	for i, key := range keys {
		keys[i] = r.mask.Replace(key)
	}
	slices.Sort(keys)
	return keys
}

// counts says how often an effect has happened in each trial.
func (c comparison) counts(name string, at line) string {
	times := func(r *report) string {
		if n := len(r.keysOf(name)); n != 1 {
			return fmt.Sprint(n, " times")
		}
		return "1 time"
	}
	return c.but(fmt.Sprintf("The effect %q%s happens", name, at), times(c.got), times(c.want))
}

// but makes a sentence such as "The status is failed, but completed without a crash."
func (c comparison) but(subject, got, want string) string {
	return fmt.Sprintf("%s %s, but %s %s.", subject, cut(got), cut(want), c.there)
}

// firstChange returns the path of the first field in which two unequal JSON values differ, and both its values.
func firstChange(got, want any) (path string, value, other any) {
	inside := func(step string, got, want any) (string, any, any) {
		path, value, other := firstChange(got, want)
		return step + path, value, other
	}
	switch got := got.(type) {
	case map[string]any:
		want, _ := want.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if !reflect.DeepEqual(got[name], want[name]) {
				return inside("."+name, got[name], want[name])
			}
		}
	case []any:
		want, _ := want.([]any)
		for at := range min(len(got), len(want)) {
			if !reflect.DeepEqual(got[at], want[at]) {
				return inside(fmt.Sprintf("[%d]", at), got[at], want[at])
			}
		}
	}
	return "", got, want
}

// without returns values minus others, as multisets: [a a b] without [a] is [a b].
func without(values, others []string) (left []string) {
	counts := map[string]int{}
	for _, other := range others {
		counts[other]++
	}
	for _, v := range values {
		if counts[v]--; counts[v] < 0 {
			left = append(left, v)
		}
	}
	return left
}

// maxShown is the most characters that a message shows of one value.
const maxShown = 300

// cut keeps both ends of a text, because texts often differ at their end.
func cut(text string) string {
	if all := []rune(text); len(all) > maxShown {
		return string(all[:maxShown/2]) + "…" + string(all[len(all)-maxShown/2:])
	}
	return text
}
