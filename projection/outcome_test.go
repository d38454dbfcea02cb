package projection_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/internal/foldtest"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
	"github.com/runlog/runlog/projection/prompt"
)

// The parts of the stories below. The call c is a refund, and the interrupt i is about it.
const (
	nextRun   = `{"type":"RUN_STARTED"}`
	finishes  = `{"type":"RUN_FINISHED"}`
	runFails  = `{"type":"RUN_ERROR","message":"m"}`
	cancelled = `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`

	asApproval = `"reason":"tool_approval"`
	asInput    = `"reason":"input_required"`

	yes = `"resolved","payload":{"approved":true}`
	no  = `"resolved","payload":{"approved":false}`
)

func calls(id, name, arguments string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":%q,"delta":%q}`, id, name, arguments)
}

func raises(call, fields string) string {
	return fmt.Sprintf(`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","toolCallId":%q,%s}]}}`, call, fields)
}

func decides(status string) string {
	return `{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i","status":` + status + `}]}}`
}

func gives(call, content, metadata string) string {
	return fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","toolCallId":%q,"messageId":"r-%[1]s","content":%q,"metadata":{%s}}`, call, content, metadata)
}

func reviews(named string, arguments ...string) string {
	var actions []string
	for _, args := range arguments {
		actions = append(actions, `{"name":"refund","args":`+args+`}`)
	}
	return raises(named, fmt.Sprintf(`%s,"message":%q`, asInput, `{"action_requests":[`+strings.Join(actions, ",")+`],"review_configs":[]}`))
}

func TestOutcomes(t *testing.T) {
	t.Parallel()
	var (
		refund  = calls("c", "refund", `{"euros":5}`)
		raised  = raises("c", asApproval)
		paid    = gives("c", "paid", "")
		broken  = gives("c", "broken", `"failed":true`)
		denial  = gives("c", "no", `"denied":true`)
		cutOff  = gives("c", "cut off", `"interrupted":true`)
		other   = calls("d", "refund", `{"euros":900}`)
		verdict = func(types ...string) string {
			return `"resolved","payload":{"decisions":[{"type":"` + strings.Join(types, `"},{"type":"`) + `"}]}`
		}
	)
	// Each story begins with a RUN_STARTED and the refund.
	for name, story := range map[string]struct {
		events []string
		want   string
	}{
		"a host works":               {nil, "open"},
		"left to the frontend":       {[]string{finishes, nextRun, finishes}, "open"},
		"not among the pending":      {[]string{other, `{"type":"RUN_FINISHED","outcome":{"type":"success","pendingToolCallIds":["d"]}}`}, "interrupted open"},
		"the run fails":              {[]string{runFails}, "interrupted"},
		"the run is cancelled":       {[]string{cancelled}, "interrupted"},
		"a retry gives the result":   {[]string{runFails, nextRun, paid}, "succeeded"},
		"a policy denies":            {[]string{denial}, "denied"},
		"TanStack AI denies":         {[]string{gives("c", "no", `"tanstack":{"state":"output-error","toolResultOutcome":"denied"}`)}, "denied"},
		"middleware drops the mark":  {[]string{gives("c", `{"status":"interrupted","reason":"host_lost"}`, "")}, "interrupted"},
		"a correction":               {[]string{paid, broken}, "failed"},
		"undecided":                  {[]string{raised, nextRun, runFails}, "waiting"},
		"approved, and at work":      {[]string{raised, decides(yes)}, "open"},
		"approved, without result":   {[]string{raised, decides(yes), finishes}, "interrupted"},
		"approved, and cut off":      {[]string{raised, decides(yes), cutOff}, "interrupted"},
		"cut off, then denied":       {[]string{raised, decides(yes), runFails, decides(no), denial, finishes}, "interrupted"},
		"paid, then denied":          {[]string{raised, decides(yes), paid, runFails, decides(no), denial, finishes}, "succeeded"},
		"failed, then denied":        {[]string{raised, decides(yes), broken, runFails, decides(no), denial, finishes}, "failed"},
		"failed, then cut off":       {[]string{raised, decides(yes), broken, runFails, decides(yes), cutOff, runFails}, "interrupted"},
		"denied, without result":     {[]string{raised, decides(no), finishes}, "denied"},
		"denied, with a plain text":  {[]string{raised, decides(no), broken, finishes}, "denied"},
		"denied, and told later":     {[]string{raised, decides(no), finishes, nextRun, paid}, "denied"},
		"denied, and made anew":      {[]string{raised, decides(no), finishes, nextRun, refund, paid}, "succeeded"},
		"denied, then at work":       {[]string{raised, decides(no), denial, runFails, decides(yes)}, "open"},
		"denied, then paid":          {[]string{raised, decides(no), paid, runFails, decides(yes), paid}, "succeeded"},
		"made anew, and denied late": {[]string{raised, nextRun, refund, cutOff, runFails, decides(no)}, "interrupted"},
		"the request is cancelled":   {[]string{raised, decides(`"cancelled"`), finishes}, "denied"},
		"not answered":               {[]string{raised, nextRun, cutOff, finishes}, "denied"},
		"withheld after a denial":    {[]string{raised, decides(no), gives("c", projection.WithheldResult, `"failed":true`)}, "succeeded"},
		"unclear, and run":           {[]string{raised, decides(`"resolved","payload":"no"`), paid}, "succeeded"},
		"unclear, and not run":       {[]string{raised, decides(`"resolved","payload":"no"`), denial, finishes}, "denied"},
		"expects an approval":        {[]string{raises("c", asInput+`,"metadata":{"runlog.expects":"approval"}`), decides(no), paid}, "denied"},
		"labelled, and denied":       {[]string{raises("c", `"reason":"approval"`), decides(no)}, "denied"},
		"labelled, and goes on":      {[]string{raises("c", `"reason":"approval"`), decides(no), paid}, "succeeded"},
		"an input is no approval":    {[]string{raises("c", asInput), decides(no), paid}, "succeeded"},
		"an input is not answered":   {[]string{raises("c", asInput), nextRun, cutOff}, "interrupted"},
		"an input is cancelled":      {[]string{raises("c", asInput), decides(`"cancelled"`), finishes}, "interrupted"},
		"a second input":             {[]string{raises("c", asInput), decides(`"resolved","payload":"red"`), raises("c", asInput)}, "waiting"},
		"a loop obeys a plain no":    {[]string{raises("c", asInput), decides(no), finishes}, "denied"},
		"beside an approval":         {[]string{other, raised}, "waiting open"},
		"beside a cut-off approval":  {[]string{other, raised, decides(yes), runFails}, "interrupted interrupted"},
		"the interrupt's id returns": {[]string{raised, nextRun, other, raises("d", asApproval), decides(yes), gives("d", "paid", "")}, "denied succeeded"},
		"the call's id returns":      {[]string{runFails, nextRun, calls("c", "weather", "{}"), paid}, "interrupted succeeded"},
		"it returns while waiting":   {[]string{raised, nextRun, calls("c", "weather", "{}"), paid}, "denied succeeded"},
		"a review of both": {
			[]string{other, reviews("c", `{"euros":5}`, `{"euros":9e2}`), decides(verdict("reject", "edit")), broken, gives("d", "paid", "")}, "denied succeeded",
		},
		"a review of one": {
			[]string{other, reviews("", `{"euros":5}`), decides(verdict("reject")), paid, gives("d", "paid", "")}, "denied succeeded",
		},
		"a review is raised again": {
			[]string{other, reviews("", `{"euros":5}`), nextRun, reviews("", `{"euros":5}`), decides(no), paid}, "denied open",
		},
		"a review in a subagent": {
			[]string{other, reviews("c", `{"euros":900}`), decides(no), gives("d", "no", ""), paid}, "succeeded denied",
		},
	} {
		var events []json.RawMessage
		for _, raw := range slices.Concat([]string{nextRun, refund}, story.events) {
			events = append(events, json.RawMessage(raw))
		}
		rs, want := foldtest.Records(events), strings.Fields(story.want)
		if got := foldtest.StringsAt(gjson.ParseBytes(projection.FoldThread(projection.KindTools, rs).AppendJSON(nil)), "#.outcome"); !slices.Equal(got, want) {
			t.Errorf("%s: the outcomes are %v, want %v", name, got, want)
		}
		if got, want := countedOutcomes(rs), countOf(want); got != want {
			t.Errorf("%s: the statistics count %+v, want %+v", name, got, want)
		}
		const saysWaiting = "This call has no result yet. It waits for a person's decision."
		packed := prompt.Packing{MaxChars: math.MaxInt32, Format: prompt.EnvelopeAGUI, NamesWaitingCalls: true}.ForPrompt(projection.FoldThread(projection.KindTranscript, rs), nil)
		if says := strings.Contains(fmt.Sprintf("%s", packed.Messages), saysWaiting); says != slices.Contains(want, "waiting") {
			t.Errorf("%s: the prompt is %s", name, packed.Messages)
		}
		for cut := range len(rs) + 1 {
			for _, kind := range projection.Kinds {
				projection.CheckCut(t, kind, rs, cut)
			}
		}
	}
}

// countedOutcomes adds up the statistics of all tools of a thread.
func countedOutcomes(rs []event.Record) (sum event.ToolStats) {
	var talliers []*projection.Tallier
	for _, r := range rs {
		if gjson.GetBytes(r.Raw, "type").Str == "RUN_STARTED" {
			talliers = append(talliers, projection.NewTallier())
		}
		talliers[len(talliers)-1].Apply(r)
	}
	stats := projection.NewStatistics()
	for _, tallier := range slices.Backward(talliers) {
		stats.Add(tallier.Tally(), "t", event.StatusCompleted, false)
	}
	for _, tool := range stats.Stats().Tools {
		sum.Calls, sum.Failed = sum.Calls+tool.Calls, sum.Failed+tool.Failed
		sum.Interrupted, sum.Denied = sum.Interrupted+tool.Interrupted, sum.Denied+tool.Denied
	}
	return sum
}

func countOf(outcomes []string) (sum event.ToolStats) {
	counters := map[string]*uint64{"failed": &sum.Failed, "interrupted": &sum.Interrupted, "denied": &sum.Denied}
	for _, outcome := range outcomes {
		sum.Calls++
		*cmp.Or(counters[outcome], new(uint64))++
	}
	return sum
}

// The message of a review and the payload of a decision come from any program.
func FuzzReviews(f *testing.F) {
	f.Add(`{"action_requests":[{"name":"refund","args":{}}],"review_configs":[]}`, `{"decisions":[{"type":"reject"}]}`)
	f.Add(`{"type":"tool_approval","tool_call_id":"c","name":"refund","args":{}}`, `{"type":"approve"}`)
	f.Fuzz(func(t *testing.T, message, payload string) {
		if !json.Valid([]byte(payload)) {
			return
		}
		var events []json.RawMessage
		for _, raw := range []string{
			nextRun, calls("c", "refund", "{}"), raises("c", asInput+`,"message":`+jsonbytes.Quote(message)), decides(`"resolved","payload":` + payload), finishes,
		} {
			events = append(events, json.RawMessage(raw))
		}
		outcomes := foldtest.StringsAt(gjson.ParseBytes(projection.FoldThread(projection.KindTools, foldtest.Records(events)).AppendJSON(nil)), "#.outcome")
		if got := countedOutcomes(foldtest.Records(events)); got != countOf(outcomes) || slices.Contains(outcomes, "succeeded") {
			t.Errorf("the outcomes are %v, and the statistics count %+v", outcomes, got)
		}
	})
}
