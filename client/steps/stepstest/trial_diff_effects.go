package stepstest

import (
	"cmp"
	"fmt"
	"slices"
)

// This file compares the effects of two trials of a crash test. An effect is a side effect that the agent reports to the test with a
// name and an idempotency key, such as "charge". After a crash (got), it must happen as often as without one (want).

// inEffects returns nil if the effects are the same.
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
			// Only the keys differ. That counts if both trials without a crash (want and again) agree on them. Otherwise they are random.
			// The message names the line of the call in the user's program: that from got, if it has one.
			subject := fmt.Sprintf("The effect %q%s has the key", e.name, cmp.Or(c.got.effects.named(e.name).line(), e.line))
			return &difference{text: c.but(subject, show(without(got, want)[0]), show(without(want, got)[0]))}
		}
	}
	return nil
}

// inEffectsOfCutOffSteps is for a crash that has cut off a step with NoRepeat. It only checks that no effect of the dead host
// has come again.
func (c comparison) inEffectsOfCutOffSteps() *difference {
	tooOften := slices.DeleteFunc(slices.Clone(c.got.effects), func(e effect) bool { return len(c.got.keysOf(e.name)) <= len(c.want.keysOf(e.name)) })
	for _, e := range tooOften {
		// e.during has the steps whose functions ran at the time of the effect.
		if slices.ContainsFunc(e.during, c.got.isCutOffForGood) {
			return &difference{c.counts(e.name, e.line), "The crash has interrupted a step with NoRepeat, and the agent has done " +
				"its work again. Nobody knows whether such a step had its effect."}
		}
	}
	for _, e := range tooOften {
		// The agent may handle the interruption with effects of its own, such as a mail. Those come from other code.
		if slices.ContainsFunc(tooOften, func(other effect) bool { return other.host != e.host && other.hasSourceOf(e) }) {
			_, advice := c.got.explainRepeat(e.name)
			return &difference{c.counts(e.name, e.line), cmp.Or(advice, "The crash has interrupted a step with NoRepeat, and the agent "+
				"has then repeated a step that had finished.")}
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
