package continuation

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/retries"
)

// In these tests a record is a word: +a begins the step a, +a:0 does so after no result, >a does so after its scope has thrown,
// and @a begins a sleep. =a finishes the step, .a ends the sleep, !a fails the step, ~a cancels it, and *a fails one attempt
// of it. -a could not store its result. ^text is the exception of the agent. <a,b after a failure names its causes. A ? before a word says that the record is
// optional. $ is the name of a tool. ~a:1 cancels after one result. !a~b fails after its context was cancelled, with b as the last
// outcome before that. #a>b says that a has lost a race to b, and #a>b? that the program can still await a.
var recordForms = map[byte]string{
	'+': `"begin":%q`, '>': `"begin":%q,"late":true`, '@': `"begin":%q,"until":1`, '=': `"step":%q,"value":1`, '.': `"step":%q,"value":null`,
	'-': `"step":%q,"error":"e:%[1]s","code":"result_not_stored"`,
	'!': `"step":%q,"error":"e:%[1]s"`, '~': `"cancelled":%q`, '*': `"retry":%q`, '^': `"failure":{"name":%q,"message":%[1]q}`,
}

func recordOf(word string) string {
	if loser, winner, ok := strings.Cut(word[1:], ">"); ok {
		winner, awaitable := strings.CutSuffix(winner, "?")
		return fmt.Sprintf(`{"lost":%q,"to":%q,"awaitable":%t}`, loser, winner, awaitable)
	}
	if name, before, ok := strings.Cut(word[1:], "~"); ok {
		return fmt.Sprintf(`{"step":%q,"error":"context canceled","cancelledAfter":%q}`, name, before)
	}
	word, by, hasCauses := strings.Cut(word, "<")
	name, seen, hasSeen := strings.Cut(word[1:], ":")
	if word[0] == '^' {
		name, hasSeen = word[1:], false
	}
	content := fmt.Sprintf(recordForms[word[0]], name)
	if hasSeen {
		content += `,"seen":` + seen
	}
	if hasCauses {
		content += `,"by":["` + strings.ReplaceAll(by, ",", `","`) + `"]`
	}
	return "{" + strings.ReplaceAll(content, "$", "tool:t#1") + "}"
}

// failedRuns returns a chain and its retry. All runs but the first have that note.
func failedRuns(note retries.Note, runs ...[]string) (log memoryLog, chain []*Run, retry *Run) {
	log = memoryLog{}
	metadata, _ := json.Marshal(map[string]retries.Note{retries.Key: note})
	for _, contents := range append(runs, nil) {
		r := &Run{ID: "first", Status: event.StatusFailed, Forced: note.Forced, Tail: event.Offset(1 + len(contents))}
		log[r] = []string{`{"type":"RUN_STARTED","metadata":` + string(metadata) + `}`}
		for _, content := range contents {
			log[r] = append(log[r], `{"type":"RAW","source":"runlog.record","event":`+content+`}`)
		}
		chain = append(chain, r)
	}
	return log, chain[:len(runs)], chain[len(runs)]
}

// runsOf reads runs that are written as words, with a | between two runs.
func runsOf(words string) (runs [][]string) {
	for run := range strings.SplitSeq(words, "|") {
		var contents []string
		for word := range strings.FieldsSeq(run) {
			contents = append(contents, recordOf(word))
		}
		runs = append(runs, contents)
	}
	return runs
}

func checkRetried(t *testing.T, name, words string, log memoryLog, chain []*Run, retry *Run) {
	t.Helper()
	want := []event.RetriedRecord{}
	note, _ := readNote(log, retry)
	for i, word := range strings.Fields(words) {
		word, optional := strings.CutPrefix(word, "?")
		content := recordOf(word)
		if optional && note.ByCancel {
			content = fmt.Sprintf(`%s,"turn":%d}`, strings.TrimSuffix(content, "}"), i)
		}
		want = append(want, event.RetriedRecord{Event: []byte(content), Optional: optional})
	}
	steps, err := Retried(log, chain, retry)
	got, _ := json.Marshal(steps.Records)
	if wanted, _ := json.Marshal(want); err != nil || string(got) != string(wanted) {
		t.Errorf("%s: %v\n got %s\nwant %s", name, err, got, wanted)
	}
}

// These cases do not depend on what has ended the agent.
func TestWhatARetryTriesAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failed, want string }{
		"the last step":                  {"+a =a +b !b", "+a =a +b"},
		"a step that was cut off":        {"+a =a +b", "+a =a +b"},
		"a failure that was handled":     {"+a !a +b =b +c !c", "+a !a +b =b +c"},
		"failures in a row":              {"+a !a +b !b +c", "+a ?+b ?+c"},
		"a parallel step finishes later": {"+a +b !a =b", "+a +b =b"},
		"called before the failure came": {"+a !a +b:0 =b", "+a +b:0 =b"},
		"a cancel that the failure made": {"+a +b !a ~b", "+a +b"},
		"the loser of a race":            {"+a +b =a ~b +c =c +d !d", "+a +b =a ~b +c =c +d"},
		"nested":                         {"+a +a/x =a/x +a/y !a/y !a", "+a +a/x =a/x +a/y"},
		"inside a finished step":         {"+a +a/x !a/x =a +b !b", "+a +a/x !a/x =a +b"},
		"built on by an inner step":      {"+a !a +b +b/x =b/x !b", "+a !a +b +b/x =b/x"},
		"inside a handled failure":       {"+a +a/x !a/x !a +b =b", "+a +a/x !a/x !a +b =b"},
		"attempts":                       {"+a +a/x !a/x *a +a +a/x !a/x !a", "+a +a/x !a/x *a +a +a/x"},
		"records without a begin":        {"+a !a =state", "+a =state"},
		"a retry of a retry":             {"+a !a +b !b | +a =a +b !b +c !c", "+a ?+b +a =a +b ?+c"},
		"handled only in the retry":      {"+a !a +b !b | +a !a +b =b +c !c", "+a ?+b +a !a +b =b +c"},
	} {
		for _, note := range []retries.Note{{}, {ByCause: true}, {ByCause: true, ByCancel: true}} {
			log, chain, retry := failedRuns(note, runsOf(c.failed)...)
			checkRetried(t, name, c.want, log, chain, retry)
		}
	}
}

func TestTheCauseOfAFailureRunsAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ failed, laterStep, want string }{
		"a branch goes on":               {"+a +b !a =b >c =c ^x<a", "", "+a +b =b ?>c ?=c"},
		"a second failure is unseen":     {"+a +b +d !a !d =b >c =c ^x<a", "", "+a +b +d =b ?>c ?=c"},
		"a branch of an older host":      {"+a +b !a =b +c =c ^e:a", "c", "+a +b =b ?+c ?=c"},
		"a refund":                       {"+pay =pay +a !a +refund =refund ^x<a", "refund", "+pay =pay +a ?+refund ?=refund"},
		"a refund that was cut off":      {"+a !a +refund ^x<a", "refund", "+a ?+refund"},
		"a refund and a quoted error":    {"+a !a +refund =refund ^sorry-e:a", "refund", "+a ?+refund ?=refund"},
		"a refund in a step":             {"+a +a/x !a/x +a/r =a/r !a<a/x ^x<a", "a/r", "+a +a/x ?+a/r ?=a/r"},
		"a refund after a takeover":      {"+a !a +refund =refund | ^x<a", "refund", "+a ?+refund ?=refund"},
		"a refund that was forced":       {"+a !a +refund =refund ^x<a | +a !a ^x<a", "", "+a ?+refund ?=refund +a"},
		"called before the failure came": {"+a !a +b:0 =b ^x<a", "", "+a +b:0 =b"},
		"a fallback, then a failure":     {"+a !a +b =b +c !c ^x<c", "", "+a !a +b =b +c"},
		"a result that was not stored":   {"+a -a ^x<a", "", "+a -a"},
		"the same in a step":             {"+a +a/x -a/x -a<a/x ^x<a", "", "+a +a/x -a/x"},
		"the same beside a failure":      {"+a +b -a !b ^x<b", "", "+a +b -a"},
		"a group of failures":            {"+a +b !a !b ^x<b,a", "", "+a +b"},
		"a record of a package":          {"+a !a +%changed =%changed ^x<a", "", "+a ?+%changed ?=%changed"},
		"a fault in the code":            {"+a !a +b =b ^TypeError", "", "+a !a +b =b"},
		"the same, and no progress":      {"+a !a +b =b ^TypeError | ^TypeError", "", "+a ?+b ?=b"},
		"a refund and an own error":      {"+a !a +refund =refund ^OrderFailed", "refund", "+a ?+refund ?=refund"},
		"an own error at once":           {"+a !a ^OrderFailed", "", "+a"},
		"a tool of an earlier attempt":   {"+a +a/$ !a/$ *a +a !a<a/$ ^x<a", "", "+a +a/$ *a +a"},
		"the same inside a step":         {"+a +a/b +a/b/$ !a/b/$ !a/b *a +a +a/b !a/b<a/b/$ !a<a/b ^x<a", "", "+a +a/b +a/b/$ !a/b *a +a +a/b"},
		"such a tool that is no cause":   {"+a +a/$ !a/$ *a +a !a ^x<a", "", "+a +a/$ !a/$ *a +a"},
		"a call without a new begin":     {"+a !a +b !b ^x<b | +a !a =b +c !c ^x<c", "", "+a ?+b +a !a =b +c"},
		"a deadline starts again":        {"+a @t !a ^x<a", "", "+a"},
		"a deadline has come meanwhile":  {"+a @t !a .t ^x<a", "", "+a"},
		"a cancelled deadline":           {"+a @t !a ~t ^x<a", "", "+a"},
		"a deadline around a step":       {"+a +a/x @t !a/x !a<a/x ^x<a", "", "+a +a/x"},
		"an inbox keeps its messages":    {"+a @t !a =t ^x<a", "", "+a @t =t"},
		"a sleep that was over":          {"@t .t +a !a ^x<a", "", "@t .t +a"},
		"the loser against a deadline":   {"+a @t .t +b !a !b ^x<b", "", "+a @t .t +b !a"},
		"a loser that is awaited later":  {"+a @t .t +b =b !a ^x<a", "", "+a @t .t +b =b"},
	} {
		for _, byCancel := range []bool{false, true} {
			log, chain, retry := failedRuns(retries.Note{ByCause: true, ByCancel: byCancel, Forced: true}, runsOf(c.failed)...)
			checkRetried(t, name, c.want, log, chain, retry)
			_, _, err := PlanRetry(log, chain, "next", retries.Note{ByCause: true, ByCancel: byCancel})
			if refusal, _ := errors.AsType[*event.NotRetryable](err); (err != nil) != (c.laterStep != "") || refusal != nil && refusal.Step != c.laterStep {
				t.Errorf("%s: the plan has the error %v, but the later step is %q", name, err, c.laterStep)
			}
		}
	}
}

// A retry that an older version has created gets the same records after an upgrade.
func TestOlderRetriesKeepTheirRecords(t *testing.T) {
	t.Parallel()
	log, chain, retry := failedRuns(retries.Note{}, runsOf("+a @t !a >c =c ^x<a")...)
	checkRetried(t, "older", "+a @t !a >c =c", log, chain, retry)

	log, chain, retry = failedRuns(retries.Note{ByCause: true}, runsOf("+a +b @t .t +c !a ~b:2 ~c:2 ^x<a")...)
	checkRetried(t, "before level 16", "+a +b @t .t +c ~b:2", log, chain, retry)
}

func TestALostRunKeepsItsSleep(t *testing.T) {
	t.Parallel()
	log, chain, retry := failedRuns(retries.Note{ByCause: true}, runsOf("@t")...)
	chain[0].HostsDied = true
	checkRetried(t, "lost", "@t", log, chain, retry)
	chain[0].TimedOut = true
	checkRetried(t, "timed out", "", log, chain, retry)
}

func TestACallThatHasLostARaceIsNotContinued(t *testing.T) {
	t.Parallel()
	log, chain, retry := failedRuns(retries.Note{ByCause: true}, runsOf("+a @t .t +b +c !b ^x<b")...)
	got, err := Outrun(log, chain, retry)
	if err != nil || !slices.Equal(got, []string{"a"}) {
		t.Errorf("got %v and %v", got, err)
	}
}

func TestAStepKeepsTheKeyOfAnEarlierRun(t *testing.T) {
	t.Parallel()
	steps := []event.EarlierStep{{RunID: "old", Name: "outer#1/tool:c#1", ToolCallID: "c--2", OriginalID: "c"}, {RunID: "older", Name: "plan#1"}}
	for name, want := range map[string]string{
		"tool:c--2#1/call#1": event.StepKey("old", "outer#1/tool:c#1/call#1"),
		"plan#1":             event.StepKey("older", "plan#1"),
		"plan#1/call#1":      event.StepKey("now", "plan#1/call#1"),
		"tool:d#1":           event.StepKey("now", "tool:d#1"),
	} {
		if got := Key("now", steps, name); got != want {
			t.Errorf("%s has the key %s, not %s", name, got, want)
		}
	}
}

func TestARetryThatCouldNotGetItsRecordsIsRejected(t *testing.T) {
	t.Parallel()
	page := `{"step":"page","value":"` + strings.Repeat("x", MaxBytes/8) + `"}`
	log, chain, _ := failedRuns(retries.Note{}, slices.Repeat([]string{page}, 8))
	_, _, err := PlanRetry(log, chain, "next", retries.Note{Forced: true})
	if refusal, _ := errors.AsType[*event.NotRetryable](err); refusal == nil || refusal.Reason != event.RetryTooLarge {
		t.Errorf("got %v", err)
	}
}

// Whatever the records are, the result is JSON, has no tokens, and keeps every result.
func FuzzRetried(f *testing.F) {
	f.Add(`{"begin":"a#1"}`, `{"step":"a#1","value":1,"usage":[{}],"notes":[{"usage":{}},{"metadata":{}}]}`, `{"step":"/","error":""}`)
	f.Add(`{"retry":"a#1/b#1"}`, `{"cancelled":"a#1//"}`, `{"step":"tool:c#1","result":"text","notes":3}`)
	f.Add(`{"step":"a#1","error":"e","by":["a#1",3]}`, `{"begin":"t#1","until":1,"late":true}`, `{"failure":{"message":"e"},"by":{}}`)
	f.Add(`{"begin":"a#1"}`, `{"lost":"a#1","to":"a#1"}`, `{"cancelled":"a#1","seen":7,"ms":"x"}`)
	f.Add(`{"step":"a#1","value":1}`, `{"cancelled":"a#1","seen":-2}`, `{"step":"b#1","error":"e","cancelledAfter":"a#1"}`)
	f.Fuzz(func(t *testing.T, a, b, c string) {
		finished := 0
		for _, content := range []string{a, b, c} {
			if !json.Valid([]byte(content)) {
				return
			}
			if rec := parseRetryRecord(nil, []byte(strings.TrimSpace(content)), 0); rec != nil && rec.kind == success && !rec.hasEmptyValue {
				finished++
			}
		}
		steps, err := Retried(failedRuns(retries.Note{ByCause: true, ByCancel: true, Forced: true}, []string{a, b}, []string{c}))
		for _, r := range steps.Records {
			var fields map[string]any
			if json.Unmarshal(r.Event, &fields) != nil || fields["usage"] != nil {
				t.Fatalf("%s", r.Event)
			}
			if rec := parseRetryRecord(nil, r.Event, 0); rec.kind == success && !rec.hasEmptyValue {
				finished--
			}
		}
		if err != nil || finished != 0 {
			t.Fatalf("%d finished steps are missing, %v", finished, err)
		}
	})
}

// All events of this run have the time of its end.
func TestAMessageThatBeginsAtTheTimeoutIsWithdrawn(t *testing.T) {
	t.Parallel()
	log, chain, _ := failedRuns(retries.Note{ByCause: true}, runsOf("+a")...)
	r := chain[0]
	log[r] = append(log[r], `{"type":"TEXT_MESSAGE_START","messageId":"m"}`, `{"type":"TEXT_MESSAGE_END","messageId":"m"}`)
	r.TimedOut, r.Tail = true, r.Tail+2
	plan, _, err := PlanRetry(log, chain, "next", retries.Note{ByCause: true})
	if got := fmt.Sprint(plan.Leftover.Messages); err != nil || got != "[m]" {
		t.Errorf("the retry withdraws %s: %v", got, err)
	}
}
