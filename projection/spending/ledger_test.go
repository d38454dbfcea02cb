package spending

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/scan"
)

// takeover stands between the records of two hosts.
const takeover = "takeover"

// ledgerOf reads events, and the contents of step records, which have no type.
func ledgerOf(records ...string) *Ledger {
	ledger, epoch := new(Ledger), event.Epoch(1)
	for _, raw := range records {
		switch typ := textOf(scan.Field([]byte(raw), "type")); {
		case raw == takeover:
			epoch++
		case typ != nil:
			ledger.AddEvent(event.TypeOf(string(typ)), event.Record{Epoch: epoch, Raw: []byte(raw)})
		default:
			ledger.AddStepRecord(event.Record{Epoch: epoch, Raw: []byte(`{"type":"RAW","source":"runlog.record","event":` + raw + `}`)})
		}
	}
	return ledger
}

// describe returns a text such as "m 10+2, m sum 5+1, m unfinished".
func describe(bill Bill) string {
	var parts []string
	addGaps := func(model string, gaps []Gap) {
		for _, gap := range gaps {
			parts = append(parts, strings.TrimSpace(fmt.Sprint(model, " ", gap.Reason, " ", gap.Detail)))
		}
	}
	for _, it := range bill.Items {
		for _, charge := range it.Charges {
			parts = append(parts, fmt.Sprintf("%s%s %d+%d", it.Model, map[bool]string{true: " sum"}[charge.IsSum], charge.Counts[0], charge.Counts[1]))
		}
		addGaps(it.Model, it.Gaps)
	}
	addGaps("", bill.Gaps)
	return strings.Join(parts, ", ")
}

const (
	sent     = `{"modelCall":"1-1","pending":[{"model":"m"}]}`
	early    = `{"modelCall":"1-1","pending":[{"model":"m","inputTokens":10}]}`
	counted  = `{"modelCall":"1-1","usage":[{"model":"m","inputTokens":10,"outputTokens":2}]}`
	text     = `{"type":"TEXT_MESSAGE_START","messageId":"a"}`
	word     = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"a","delta":"Hi"}`
	takeBack = `{"type":"TEXT_MESSAGE_END","messageId":"a","metadata":{"runlog.withdrawn":true}}`
	told     = `{"told":"model#1"}`
	stepDone = `{"step":"s#1"}`
	oldSum   = `{"step":"s#1","usage":[{"model":"m","inputTokens":10,"outputTokens":2}]}`
	finished = `{"type":"RUN_FINISHED"}`
	stopped  = `{"type":"RUN_FINISHED","outcome":{"type":"cancelled"}}`
	failed   = `{"type":"RUN_ERROR","message":"x"}`
	lost     = `{"type":"RUN_ERROR","code":"host_lost"}`

	tokens     = `"inputTokens":10,"outputTokens":2,`
	restOfAGUI = `"provider":"p","totalTokens":12,"reasoningTokens":1,"cachedInputTokens":1,"cacheWriteInputTokens":1`
)

func call(fields string) string { return `{"modelCall":"c","usage":[{"model":"m",` + fields + `}]}` }

func finishedWith(fields string) string {
	return `{"type":"RUN_FINISHED","usage":[{"model":"m",` + fields + `}]}`
}

var ledgerCases = map[string]struct {
	records []string
	want    string
}{
	"two calls":            {[]string{sent, text, counted, stepDone, call(`"inputTokens":1e1,"outputTokens":3.0`), finishedWith(`"inputTokens":20,"outputTokens":5`)}, "m 10+2, m 10+3"},
	"a call in flight":     {[]string{early, text}, ""},
	"a free call":          {[]string{sent, `{"modelCall":"1-1","usage":[]}`, `{"step":"s#1","error":"429"}`, failed}, ""},
	"a cut call":           {[]string{sent, text, `{"modelCall":"1-1","usage":[{"model":"m","inputTokens":10}],"partial":true}`, failed}, "m 10+0, m unfinished"},
	"a stopped call":       {[]string{sent, early, text, stopped}, "m 10+0, m unfinished"},
	"a crash in a call":    {[]string{sent, takeover, counted, stepDone, finished}, "m 10+2, m unfinished"},
	"a crash before one":   {[]string{stepDone, takeover, counted, stepDone, finished}, "m 10+2, host_lost"},
	"a crash in a tool":    {[]string{`{"begin":"s#1"}`, takeover, stepDone, counted, finished}, "m 10+2"},
	"a release":            {[]string{`{"released":true}`, takeover, counted, finished}, "m 10+2"},
	"a wait":               {[]string{`{"type":"CUSTOM","name":"runlog.waiting"}`, takeover, counted, finished}, "m 10+2"},
	"a silent host":        {[]string{`{"released":true}`, takeover, takeover, counted, finished}, "m 10+2, host_lost"},
	"a silent first host":  {[]string{takeover, counted, finished}, "m 10+2, host_lost"},
	"a lost run":           {[]string{counted, stepDone, lost}, "m 10+2, host_lost"},
	"lost after a release": {[]string{counted, `{"released":true}`, lost}, "m 10+2"},

	"a text that is withdrawn later": {[]string{sent, text, word, counted, text, takeBack, failed}, "m 10+2"},
	"a cut text without a record":    {[]string{counted, text, word, takeBack, text, takeBack, failed}, "m 10+2, unfinished"},

	"a missing count":     {[]string{call(`"inputTokens":10`)}, "m 10+0, m no_counts outputTokens"},
	"a null":              {[]string{call(`"inputTokens":null,"outputTokens":2`)}, "m 0+2, m no_counts inputTokens"},
	"a text":              {[]string{call(`"inputTokens":"10","outputTokens":2`)}, "m 0+2, m no_counts inputTokens"},
	"only zeros":          {[]string{call(`"inputTokens":0,"outputTokens":0`)}, "m no_counts inputTokens"},
	"an embedding":        {[]string{call(`"inputTokens":10,"totalTokens":10`)}, "m 10+0"},
	"a larger total":      {[]string{call(`"inputTokens":10,"outputTokens":2,"totalTokens":13`)}, "m 10+2, m total_above_parts"},
	"a larger part":       {[]string{call(`"inputTokens":10,"outputTokens":2,"cachedInputTokens":11`)}, "m 10+2, m no_counts inputTokens"},
	"an unknown count":    {[]string{call(`"inputTokens":10,"outputTokens":2,"fileSearches":1,"codeExecutions":0,"webFetches":2`)}, "m 10+2, m unpriced_count fileSearches"},
	"a larger claim":      {[]string{counted, finishedWith(`"inputTokens":20,"outputTokens":2`)}, "m 10+2, total_above_parts"},
	"only a sum":          {[]string{text, finishedWith(`"inputTokens":10,"outputTokens":2`)}, "m sum 10+2"},
	"a sum with a hole":   {[]string{finishedWith(`"inputTokens":10`)}, "m sum 10+0, m no_counts outputTokens"},
	"a sum after a crash": {[]string{text, takeover, finishedWith(`"inputTokens":10,"outputTokens":2`)}, "m sum 10+2, host_lost"},
	"a reply":             {[]string{text, finished}, "no_usage"},
	"an open reply":       {[]string{text}, ""},
	"a reply of no model": {[]string{text, `{"type":"RUN_FINISHED","usage":[]}`}, ""},
	"a reply of a step":   {[]string{text, stepDone, finished}, ""},
	"a user's message":    {[]string{`{"type":"TEXT_MESSAGE_START","role":"user"}`, finished}, ""},
	"a snapshot":          {[]string{`{"type":"MESSAGES_SNAPSHOT","messages":[{"role":"user"},{"role":"assistant"}]}`, finished}, "no_usage"},

	"a sum with a text":           {[]string{finishedWith(tokens + `"webSearches":"3"`)}, "m sum 10+2, m no_counts webSearches"},
	"a sum with an unknown count": {[]string{finishedWith(tokens + `"cacheReadTokens":5`)}, "m sum 10+2, m unpriced_count cacheReadTokens"},
	"a sum with an unknown text":  {[]string{finishedWith(tokens + `"serviceTier":"flex"`)}, "m sum 10+2, m unpriced_count serviceTier"},
	"a sum with an object":        {[]string{finishedWith(tokens + `"details":{"cached":5}`)}, "m sum 10+2, m unpriced_count details"},
	"a sum with empty fields":     {[]string{finishedWith(tokens + `"webSearches":null,"a":0.0,"b":null,"c":{}`)}, "m sum 10+2"},
	"a sum with all of AG-UI":     {[]string{finishedWith(tokens + restOfAGUI)}, "m sum 10+2"},

	"level 18: steps":          {[]string{oldSum, oldSum, finishedWith(`"inputTokens":20,"outputTokens":4`)}, "m sum 10+2, m sum 10+2"},
	"level 18: more than them": {[]string{oldSum, finishedWith(`"inputTokens":20,"outputTokens":4`)}, "m sum 20+4"},
	"level 18: continued":      {[]string{oldSum, counted, finishedWith(`"inputTokens":20,"outputTokens":4`)}, "m sum 10+2, m 10+2"},
	"level 18: no counts":      {[]string{`{"step":"s#1","usage":[{"model":"m"}]}`, finished}, "m no_counts inputTokens"},
	"level 18: an HTTP error":  {[]string{told, `{"retry":"s#1","error":"429","usage":[{"model":"m"}]}`, oldSum, finished}, "m sum 10+2"},
	"level 18: a cut reply":    {[]string{told, text, `{"retry":"s#1","error":"cut"}`, oldSum, finished}, "m sum 10+2, unfinished"},
	"level 18: an empty reply": {[]string{text, takeBack, `{"step":"s#1","error":"cut"}`, failed}, "unfinished"},
	"level 18: a Stop":         {[]string{told, stopped}, "unfinished"},
	"level 18: early counts":   {[]string{text, `{"usage":[{"model":"m","inputTokens":10}]}`, stopped}, "m sum 10+0, m unfinished"},
}

func TestBills(t *testing.T) {
	t.Parallel()
	for name, c := range ledgerCases {
		if got := describe(ledgerOf(c.records...).Bill()); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestRecordedUsageAddsUpTiers(t *testing.T) {
	t.Parallel()
	got := ledgerOf(call(`"tier":"flex","inputTokens":1,"outputTokens":1`), `{"modelCall":"d","pending":[{"model":"silent"}]}`, early).RecordedUsage()
	if want := `[{"provider":"","model":"m","inputTokens":11,"outputTokens":1}]`; string(got) != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestManyModelsHaveARest(t *testing.T) {
	t.Parallel()
	for _, models := range []int{MaxItems, 5 * MaxItems} {
		var list strings.Builder
		for i := range models {
			fmt.Fprintf(&list, `{"model":"m%d","inputTokens":1,"outputTokens":0},`, i)
		}
		list.WriteString(`{"model":"large","inputTokens":7,"outputTokens":0}`)
		for _, form := range []string{`{"type":"RUN_FINISHED","usage":[%s]}`, `{"modelCall":"c","usage":[%s]}`} {
			bill := ledgerOf(fmt.Sprintf(form, &list)).Bill()
			if len(bill.Items) != MaxItems+1 || bill.Tokens().InputTokens != uint64(models+7) || bill.LacksTokens() {
				t.Fatalf("%d items have %+v", len(bill.Items), bill.Tokens())
			}
			rest := bill.Items[MaxItems]
			if bill.Items[0].Model != "large" || !rest.IsRest || !slices.Equal(rest.Gaps, []Gap{{Reason: event.GapTooManyModels}}) {
				t.Errorf("the first item is %+v, and the last one %+v", bill.Items[0], rest)
			}
		}
	}
}

func TestManyCallsEndInASum(t *testing.T) {
	t.Parallel()
	bill := ledgerOf(slices.Repeat([]string{counted}, maxCharges+2)...).Bill()
	charges := bill.Items[0].Charges
	if last := charges[len(charges)-1]; len(charges) != maxCharges || !last.IsSum || last.Counts[0] != 30 {
		t.Errorf("%d charges end with %+v", len(charges), last)
	}
}

// FuzzLedger checks that any records give a bill that its stored form keeps.
func FuzzLedger(f *testing.F) {
	for _, c := range ledgerCases {
		f.Add(strings.Join(c.records, "\n"))
	}
	f.Add(call(`"provider":"p","requestedModel":"r","tier":"t","region":"us","inputTokens":1e99,"webSearches":3`))
	f.Fuzz(func(t *testing.T, lines string) {
		bill := ledgerOf(strings.Split(lines, "\n")...).Bill()
		var w encoding.Writer
		bill.Encode(&w)
		var stored Bill
		r := encoding.Read(w.B)
		if new(Decoder).Decode(&r, &stored); r.Err() != nil || !reflect.DeepEqual(stored, bill) {
			t.Errorf("%+v is stored as %+v, %v", bill, stored, r.Err())
		}
		r = encoding.Read([]byte(lines))
		new(Decoder).Decode(&r, &stored)
	})
}
