//go:build e2e

package sim

import (
	"slices"

	"github.com/runlog/runlog/event"
)

func noJobIsLost(c court) {
	for _, r := range c.created {
		if r.code() == event.CodeHostLost {
			c.objects(r.thread, "%s has the error %+v", r.id, r.last.Error)
		}
	}
}

// keysSurviveRestores: an effect after the backup happens again, so its receiver must be able to recognize it.
func keysSurviveRestores(c court) {
	for _, a := range c.attempts {
		for _, before := range c.original.attemptsOf(a.Label) {
			if keyed(a.Site, a.stay) == keyed(before.Site, before.stay) && a.key != before.key {
				c.objects(a.stay.ThreadID, "%v has another key than %v", a, before)
			}
		}
	}
}

func backedUpStepsStay(c court) {
	for _, a := range c.attempts {
		if slices.ContainsFunc(c.original.outcomes, func(o *outcome) bool {
			return o.Site == a.Site && o.failure == nil && o.stay.RunID == a.stay.RunID && o.line < c.original.backup.line
		}) {
			c.objects(a.stay.ThreadID, "%v had its result before the backup", a)
		}
	}
}
