package continuation

import (
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

// retry_test.go explains the words.

var presentRules = retries.Note{ByCause: true, ByCancel: true, Forced: true}

func TestACancelIsUndoneWithItsCause(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failed, want string }{
		"a group with a sleep":            {"+a +b @t .t +c !a ~b:2 ~c:2 ^x<a", "+a +b @t .t +c"},
		"the same in Go":                  {"+a +b @t .t +c !a !b~a !c~a ^x<a", "+a +b @t .t +c"},
		"the same with an own error":      {"+a +b @t .t +c !a !b~a ^OrderFailed", "+a +b @t .t +c"},
		"a group that cleans up":          {"+a +b @t .t !a ~b:2 +c =c ^x<a", "+a +b @t .t ?+c ?=c"},
		"a branch that fails later":       {"+a +b +c !a =b ~c:2 +d =d ^x<a", "+a +b +c =b ?+d ?=d"},
		"a group without a failed step":   {"+b @t .t +c ~b:1 ~c:1 ^KeyError", "+b @t .t +c"},
		"inside a cancelled step":         {"+a +o +o/b @o/t .o/t +o/c !a ~o/b:1 +o/d =o/d ~o:1 ^x<a", "+a +o +o/b @o/t .o/t +o/c ?+o/d ?=o/d"},
		"inside a step, in Go":            {"+a +o +o/b @o/t .o/t +o/c !a !o/b~o/t !o~a ^x<a", "+a +o +o/b @o/t .o/t +o/c"},
		"a result that nobody has got":    {"+p +q =p =q ~q:1 +a +b !a ~b:2 +c =c ^x<a", "+p +q =p =q ~q:1 +a +b ?+c ?=c"},
		"a failure that nobody has got":   {"+a +b !a !b ~b:1 ^x<a", "+a +b"},
		"a result that crosses a cancel":  {"+a +b !a ~b:1 =b ^x<a", "+a +b =b"},
		"a timeout whose fallback fails":  {"+a ~a:0 +b !b ^x<b", "+a ?+b"},
		"a cancel before the failure":     {"+a +b +c =b !a ~c:1 +d:1 ^x<a", "+a +b +c =b ~c:1 +d:1"},
		"a loser, then a failure":         {"+a +b =a ~b:1 +c !c ^x<c", "+a +b =a ~b:1 +c"},
		"a loser of run.race":             {"+a +b =a #b>a +c !b !c ^x<c", "+a +b =a +c !b"},
		"the same without a further step": {"+a @t .t #a>t !a ^TimeoutError", "+a @t .t !a"},
		"a race that a failure has ended": {"+a +b !a #b>a !b ^x<a", "+a +b"},
		"a sleep that a step follows":     {"+a @t !a .t +b =b ^x<a", "+a @t .t ?+b ?=b"},
		"a deadline that has won":         {"+a +b @t !a .t ~b:2 +c =c ^x<a", "+a +b @t .t ?+c ?=c"},
	} {
		log, chain, retry := failedRuns(presentRules, runsOf(c.failed)...)
		checkRetried(t, name, c.want, log, chain, retry)
		if plan, _, err := PlanRetry(log, chain, "next", presentRules); err != nil || plan.Doubts.Failed != nil {
			t.Errorf("%s: the retry has doubts about %v: %v", name, plan.Doubts.Failed, err)
		}
	}
}

func TestAHandledFailureKeepsItsCancels(t *testing.T) {
	t.Parallel()
	for _, handled := range []string{"+a +b !a ~b:1 +c =c +d", "+a +b !a !b~a +c =c +d"} {
		log, chain, retry := failedRuns(presentRules, runsOf(handled+" !d ^x<d")...)
		checkRetried(t, handled, handled, log, chain, retry)
	}
}

func TestFailuresThatStayByAGuess(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failed, kept, open, withRetryKept string }{
		"beside a sleep":              {"+a +b +c @t .t +d =d !a !b !c ^x<a", "b c", "", "+a +b +c @t .t +d =d"},
		"beside two steps":            {"+a +b +c !b =c +d =d !a ^x<a", "b", "", "+a +b +c =c ?+d ?=d"},
		"inside a step":               {"+o +o/a +o/b @o/t .o/t +o/d !o/a !o/b !o<o/a ^x<o", "o/b", "", "+o +o/a +o/b @o/t .o/t +o/d"},
		"a loser in Go":               {"+a +b =a +c !c !b~a ^x<c", "b", "", "+a +b =a +c"},
		"the cancels of a guess":      {"+b +c +e !b ~e:1 =c +d =d +a !a ^x<a", "b e", "", "+b +c +e =c ?+d ?=d ?+a"},
		"a group with a fallback":     {"+a +b !a ~b:1 +c =c +d !d ^x<d", "a b", "", "+a +b ?+c ?=c ?+d"},
		"the same in Go":              {"+a +b !a !b~a +c =c +d !d ^x<d", "a b", "", "+a +b ?+c ?=c ?+d"},
		"a later timeout":             {"+a +b !a =b +c ~c:2 +d =d +e !e ^x<e", "a c", "", "+a +b =b ?+c ?+d ?=d ?+e"},
		"a pool of workers":           {"+a +b !a +c !b +d =c =d +e !e ^x<e", "a b", "", "+a +b ?+c ?+d ?=c ?=d ?+e"},
		"a fallback with a deadline":  {"+a @t !a ~t:1 +b =b +c !c ^x<c", "", "", "+a @t !a ~t:1 +b =b +c"},
		"the second step of a racer":  {"+q @t =q +a .t +b =b !a +c:3 !c ^x<c", "a", "", "+q @t =q +a .t +b =b +c:3"},
		"a task that has lost a race": {"+a +b =b #a>b? +c !a !c ^x<c", "a", "", "+a +b =b +c"},
		"a call beside a sleep":       {"+a +b @t .t +c !a ^x<a", "", "b", "+a +b @t .t +c"},
		"a fallback is no guess":      {"+a !a +b =b +c !c ^x<c", "", "", "+a !a +b =b +c"},
		"a tool is no guess":          {"+$ +b !$ =b +c =c +d !d ^x<d", "", "", "+$ +b !$ =b +c =c +d"},
		"a stored race is neither":    {"+a +b @t .t #b>t +c !b !a ^x<a", "", "", "+a +b @t .t +c !b"},
	} {
		log, chain, _ := failedRuns(presentRules, runsOf(c.failed)...)
		plan, _, err := PlanRetry(log, chain, "next", presentRules)
		kept, open := strings.Join(plan.Doubts.Failed, " "), strings.Join(plan.Doubts.Open, " ")
		if err != nil || kept != c.kept || open != c.open {
			t.Errorf("%s: the retry keeps %q, and the children of %q: %v", name, kept, open, err)
		}

		note := presentRules
		note.RetryKept = true
		log, chain, retry := failedRuns(note, runsOf(c.failed)...)
		checkRetried(t, name, c.withRetryKept, log, chain, retry)
		if outrun, err := Outrun(log, chain, retry); err != nil || outrun != nil {
			t.Errorf("%s: the retry does not continue %v: %v", name, outrun, err)
		}
	}
}

// timedLog stores one record in each second.
type timedLog struct{ memoryLog }

func (l timedLog) Read(r *Run, from event.Offset, f func(event.Record) bool) error {
	return l.memoryLog.Read(r, from, func(e event.Record) bool {
		e.Time = event.Time(e.Offset) * 1000
		return f(e)
	})
}

func TestARetryWaitsAsLongAsTheEarlierHost(t *testing.T) {
	t.Parallel()
	log, chain, retry := failedRuns(presentRules, runsOf("+a ~a +b +c =b =c +d !d ^x<d")...)
	steps, err := Retried(timedLog{log}, chain, retry)
	var timed []string
	for _, r := range steps.Records {
		if strings.Contains(string(r.Event), `"ms"`) {
			timed = append(timed, string(r.Event))
		}
	}
	if got := strings.Join(timed, " "); err != nil || got != `{"cancelled":"a","ms":1000} {"begin":"c","ms":3000}` {
		t.Errorf("got %s: %v", got, err)
	}
}

func TestARetryUndoesTheCancelThatAnOlderOneHasKept(t *testing.T) {
	t.Parallel()
	log, chain, retry := failedRuns(presentRules, runsOf("+a +b @t .t +c !a ~b:2 ~c:2 ^x<a | ^steps_diverged")...)
	log[chain[1]][0] = `{"type":"RUN_STARTED","metadata":{"runlog.retry":{"byCause":true}}}`
	checkRetried(t, "after the upgrade", "+a +b @t .t +c", log, chain, retry)
}
