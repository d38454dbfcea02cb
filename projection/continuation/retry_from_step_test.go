package continuation

import (
	"errors"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

// cutRuns is failedRuns with one word of froms for each retry. A - is a plain one.
func cutRuns(words, froms string) (log memoryLog, chain []*Run, retry *Run) {
	log, chain, retry = failedRuns(retries.Note{ByCause: true}, runsOf(words)...)
	retries := append(chain[1:], retry)
	for i, from := range strings.Fields(froms) {
		if from != "-" {
			log[retries[i]][0] = `{"type":"RUN_STARTED","metadata":{"runlog.retry":{"byCause":true,"from":"` + from + `"}}}`
		}
	}
	return log, chain, retry
}

func TestWhatACutLeaves(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failed, froms, want string }{
		"earlier outcomes":            {"+a =a +b !b +c =c +d !d", "c", "+a =a +b !b ?+c ?+d"},
		"a step that was running":     {"+a +a/x =a/x +b =a =b", "b", "+a +a/x =a/x ?+b"},
		"attempts and sleeps":         {"+a *a +a =a @s .s", "a", "?+a ?+a"},
		"in an earlier run":           {"+a =a +b !b | +b !b", "- a", "?+a ?+b ?+b"},
		"a failure comes back":        {"+a !a +b !b +c !c | +a =a +b =b +c !c", "- c", "+a !a +b !b ?+c ?+a ?+b ?+c"},
		"a repaired failure does not": {"+a !a | +a =a +b =b", "- b", "+a +a =a ?+b"},
		"behind an earlier cut":       {"+a =a +b =b | +a =a +b =b", "a b", "?+a ?+b +a =a ?+b"},
		"before an earlier cut":       {"+a =a +b =b | +b =b", "b a", "?+a ?+b ?+b"},
		"a plain retry after a cut":   {"+a =a +b !b | +a =a +b !b", "a -", "?+a ?+b +a =a +b"},
	} {
		log, chain, retry := cutRuns(c.failed, c.froms)
		checkRetried(t, name, c.want, log, chain, retry)
	}
}

func TestObstaclesOfACut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ failed, from, want string }{
		{"+a +a/x =a/x =a +b !b", "a", ""},
		{"+a =a =%changed", "a", ""},
		{"+a =a +b =b", "a", "b"},
		{"+b +a =b", "a", "b"},
		{"+a =a +ab +ab/x =ab/x", "a", "ab/x"},
		{"+a +a/$", "a", "a/tool:t#1"},
		{"+a =a", "b", "no_such_step"},
		{"+a +a/x", "a/x", "no_such_step"},
		{"+%summary#1", "%summary#1", "no_such_step"},
		{"+a =a =%graph#1", "a", "cannot_undo"},
	} {
		log, chain, _ := cutRuns(c.failed, "")
		_, cut, err := PlanCut(log, chain, "retry", retries.Note{From: c.from})
		got := cut.LaterStep
		if refusal, refused := errors.AsType[*event.NotRetryable](err); refused {
			got, err = string(refusal.Reason), nil
		}
		if got != c.want || err != nil {
			t.Errorf("%s from %s: %q, %v; want %q", c.failed, c.from, got, err, c.want)
		}
	}
}
