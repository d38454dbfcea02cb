package continuation

import (
	"errors"
	"slices"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

func TestAnExceptionThatNamesNoStep(t *testing.T) {
	t.Parallel()
	handled := runsOf("+a !a +b =b")[0] // the error of a is "e:a"
	for name, c := range map[string]struct{ thrown, laterStep string }{
		"a fault with the words of a step": {`{"failure":{"name":"TypeError","message":"e:a"},"by":[]}`, ""},
		"the same from an older host":      {`{"failure":{"name":"TypeError","message":"e:a"}}`, "b"},
		"the own error of a saga":          {`{"failure":{"name":"OrderFailed","message":"no"},"by":[]}`, "b"},
	} {
		note := retries.Note{ByCause: true, ByCancel: true}
		log, chain, _ := failedRuns(note, slices.Concat(handled, []string{c.thrown}))
		_, _, err := PlanRetry(log, chain, "next", note)
		if refusal, _ := errors.AsType[*event.NotRetryable](err); (err != nil) != (c.laterStep != "") || refusal != nil && refusal.Step != c.laterStep {
			t.Errorf("%s: the plan has the error %v, but the later step is %q", name, err, c.laterStep)
		}
	}
}
