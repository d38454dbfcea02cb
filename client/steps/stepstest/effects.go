package stepstest

import (
	"fmt"
	"regexp"
	"slices"
)

// An agent in a crash test reports its effects, such as payments. This file counts them, and explains why one has happened
// twice. A trial is one execution of the agent, and its history has the effects, the crash, and the steps that were open then.

// effect is one call of an [Effect]. line is the location of that call in the user's program, such as " (agent.go:12)".
type effect struct {
	name, key string
	host      *host
	line      line
	// during has the steps whose functions ran at that time, the oldest first. One of them has probably made the effect.
	during []*call
}

// hasSourceOf reports whether two effects have the same name, and come from the same line and from steps with the same name.
func (e effect) hasSourceOf(other effect) bool {
	if e.name != other.name || e.line != other.line {
		return false
	}
	if len(e.during) == 0 || len(other.during) == 0 { // outside steps
		return len(e.during) == len(other.during)
	}
	return slices.ContainsFunc(e.during, func(a *call) bool {
		return slices.ContainsFunc(other.during, func(b *call) bool { return withoutNumbers(a.Name) == withoutNumbers(b.Name) })
	})
}

var stepNumber = regexp.MustCompile(`#\d+`)

// withoutNumbers returns "order/charge" for "order#1/charge#2".
func withoutNumbers(step string) string { return stepNumber.ReplaceAllString(step, "") }

// effects is what the hosts of one trial have done to the world.
type effects []effect

func (es effects) named(name string) effects {
	return slices.DeleteFunc(slices.Clone(es), func(e effect) bool { return e.name != name })
}

// keys has one entry for each time that an effect has happened. Calls with the same idempotency key count once. The entry is
// empty for an effect without a key.
func (es effects) keys() (keys []string) {
	for _, e := range es {
		if e.key == "" || !slices.Contains(keys, e.key) {
			keys = append(keys, e.key)
		}
	}
	return keys
}

// line returns the location of the last effect in the user's program.
func (es effects) line() line {
	if len(es) == 0 {
		return ""
	}
	return es[len(es)-1].line
}

// explainRepeat explains why the new host has repeated an effect of the dead one. The advice is empty if it has not.
func (h history) explainRepeat(name string) (_ line, advice string) {
	es := h.effects.named(name)
	for _, original := range slices.Backward(es) {
		// A repeat is from the same line on another host, and no shared key makes it harmless.
		repeats := func(later effect) bool {
			return later.host != original.host && later.line == original.line && (original.key == "" || later.key != original.key)
		}
		// Only an effect of the first host, which has died, can have been repeated.
		if original.host != es[0].host || !slices.ContainsFunc(es, repeats) {
			continue
		}
		if len(original.during) == 0 {
			return original.line, "It is outside steps, so each host repeats it. Put it into a step."
		}
		step := h.culprit(original.during)
		switch {
		case step == "":
			// The crash has cut off none of these steps, so this effect explains nothing.
		case original.key == "":
			return original.line, fmt.Sprintf("It has no key, so the step %s repeats it. Pass the step's Key, or use steps.NoRepeat.", step)
		default:
			return original.line, fmt.Sprintf("Its key changes when the step %s runs again. Use the step's Key.", step)
		}
	}
	return es.line(), ""
}

// culprit guesses which of the steps in during has made an effect. It chooses among those that the crash has cut off: the step
// at which the host has died, or else the newest. The name is empty if all of them had finished.
func (h history) culprit(during []*call) (name string) {
	for _, c := range during {
		if slices.Contains(h.cutOff, c) {
			if name = c.Name; name == h.crash.step {
				break
			}
		}
	}
	return name
}

// isCutOffForGood reports whether the crash has cut off a step with steps.NoRepeat (Once). Such a step does not run again.
func (h history) isCutOffForGood(c *call) bool { return c.Once && slices.Contains(h.cutOff, c) }
