package fsm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
	"github.com/runlog/runlog/internal/test/pricelist"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/internal/timetable"
)

// Each interval and each group has what its runs have done, according to the program that has written them. This holds for every
// caller, however the time divides the pages, and whatever the indexes and the archive have. The list with the same filters has
// the same runs.
func TestSubtotalsAreWhatHappened(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	root := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		dir, err := os.MkdirTemp(root, "")
		if err != nil {
			t.Fatal(err)
		}
		change := pickOne(t, clockChanges...)
		w := &workshop{t: t, packs: newPacksInMemory(), now: change.at - 30*hourMs}
		w.m = openIndexed(t, dir, w.packs)
		defer func() { w.m.close(t) }()
		w.m.do(t, command.LeaderStart{Term: 1, ClusterID: "c"}, command.RaiseLevel{Level: event.LevelCurrent})
		w.m.do(t, command.SetArchive{Enabled: new(true), KeepLocalMs: new(int64(0))})
		since := w.now
		for range rapid.IntRange(3, 12).Draw(t, "changes") {
			w.change()
			w.changeIndex()
		}
		if pickOne(t, true, true, false) {
			w.m.flushNow(t)
		}
		w.m.loseLabels(t)
		w.change()
		w.m.searchSettings.Prices = pricelist.Parse(t, `{"m":{"input_cost_per_token":2,"output_cost_per_token":5,"cache_read_input_token_cost":1}}`)
		for range 2 {
			for _, who := range w.credentials() {
				for _, by := range []event.Grouping{byCustomer, event.ByAgent, event.ByTenant, event.ByCause} {
					w.m.searchSettings.ScanTime = pickOne(t, time.Hour, -1)
					q := w.query(since, change.zone, by)
					w.check(q, who)
					w.checkList(q, who)
				}
			}
			w.m.indexNow(t)
		}
	})
}

const hourMs = 60 * 60 * 1000

type clockChange struct {
	zone string
	at   event.Time
}

var clockChanges = []clockChange{
	{"Europe/Berlin", event.Time(time.Date(2026, 3, 29, 1, 0, 0, 0, time.UTC).UnixMilli())},
	{"Europe/Berlin", event.Time(time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC).UnixMilli())},
	{"America/Santiago", event.Time(time.Date(2026, 9, 6, 4, 0, 0, 0, time.UTC).UnixMilli())},     // midnight is missing
	{"America/Havana", event.Time(time.Date(2026, 11, 1, 5, 0, 0, 0, time.UTC).UnixMilli())},      // midnight comes twice
	{"Australia/Lord_Howe", event.Time(time.Date(2026, 4, 4, 15, 0, 0, 0, time.UTC).UnixMilli())}, // by half an hour
}

// workshop writes runs that resume, retry and call each other, and remembers what each has done.
type workshop struct {
	conversations
	now  event.Time
	done []*doneRun // the oldest first
}

type doneRun struct {
	id             event.RunID
	thread         event.ThreadID
	values         map[event.Grouping]string // its own
	first, caller  *doneRun                  // first has begun its chain of resumes and retries
	continues      *doneRun                  // the run that it resumes or retries
	status         event.Status
	started, ended event.Time // recorded, or in the log
	recorded       event.RecordedTimes
	mails          bool // one of its calls is of that tool
	code, class    string
	model          string
	input          uint64 // it has 1 output token, reads 2 from the cache, and writes 3
	failedCalls    uint64 // of 2
	isContinued    bool
	isDeleted      bool
}

const byCustomer = event.Grouping("metadata.customer")

func (w *workshop) apply(cmd command.Command) command.Result {
	w.now += event.Time(pickOne(w.t, 0, 1, 1, 7, hourMs/3, 2*hourMs, 9*hourMs))
	result := w.m.doAt(w.now, cmd)[0]
	if result.Refusal != nil {
		w.t.Fatalf("%+v: %v", cmd, result.Refusal)
	}
	return result
}

func (w *workshop) change() {
	existing := slices.DeleteFunc(slices.Clone(w.done), func(r *doneRun) bool { return r.isDeleted || r.status == event.StatusRunning })
	what := pickOne(w.t, "begin", "begin", "continue", "continue", "continue", "patch", "delete", "flush")
	if what == "begin" || len(existing) == 0 {
		thread := event.ThreadID(pickOne(w.t, "a:", "b:", "") + w.id())
		w.execute(command.CreateRun{Run: event.RunID(thread), Thread: thread, Agent: pickOne[event.AgentName](w.t, "", "shop")}, &doneRun{}, "")
		return
	}
	switch r := pickOne(w.t, existing...); what {
	case "continue":
		w.continueRun(r)
	case "patch":
		w.apply(command.PatchRun{Run: r.id, Patch: []byte(`{"customer":"patched"}`)})
		r.values[byCustomer] = "patched"
	case "delete":
		r.isDeleted = w.m.doAt(w.now, command.DeleteRun{Run: r.id})[0].Refusal == nil
	default:
		w.m.flushNow(w.t)
	}
}

// continueRun resumes a run that waits, or retries one that has failed.
func (w *workshop) continueRun(r *doneRun) {
	create := command.CreateRun{Run: event.RunID(event.Tenant(r.thread) + w.id()), Thread: r.thread}
	next := &doneRun{first: cmp.Or(r.first, r), caller: r.caller, continues: r}
	switch {
	case r.isContinued:
	case slices.ContainsFunc(w.done, func(d *doneRun) bool { return d.isDeleted && d.thread == r.thread }):
		// The deletion can have cancelled the interrupt.
	case r.status == event.StatusWaiting:
		w.execute(create, next, fmt.Sprintf(`{"interruptId":%q,"status":"resolved"}`, r.id))
	case r.status == event.StatusFailed && r.first == nil && r.caller == nil && !w.hasChildren(r):
		create.Retry, create.Parent, next.values = true, r.id, maps.Clone(r.values)
		w.execute(create, next, "")
	}
	r.isContinued = true
}

func (w *workshop) hasChildren(r *doneRun) bool {
	return slices.ContainsFunc(w.done, func(child *doneRun) bool { return child.caller == r })
}

// execute creates a run, lets it call children, and ends it or leaves it open.
func (w *workshop) execute(create command.CreateRun, r *doneRun, decision string) {
	if r.values == nil {
		r.values = map[event.Grouping]string{}
		if customer := pickOne(w.t, "-", "acme", "-", "acme", "-", "globex", ""); customer != "-" {
			r.values[byCustomer], create.Metadata = customer, fmt.Appendf(nil, `{"customer":%q}`, customer)
		} else if inherited, isSet := cmp.Or(r.continues, r).values[byCustomer]; isSet {
			r.values[byCustomer] = inherited
		}
	}
	create.Started = new(ev(w.t, `{"type":"RUN_STARTED","input":{"messages":[],"resume":[`+decision+`]}}`))
	if !create.Retry && pickOne(w.t, false, false, true) {
		r.recorded.StartedAt = pickOne(w.t, 0, w.now, w.now-1, w.now-3*hourMs, w.now-20*hourMs, w.now-90*hourMs)
		r.recorded.DurationMs = pickOne(w.t, new(int64(60_000)), new(int64(0)), nil)
		create.Recorded = r.recorded
	}
	created := w.apply(create).Run
	r.id, r.thread, r.started, r.status = created.RunID, created.ThreadID, cmp.Or(r.recorded.StartedAt, created.StartedAt), event.StatusRunning
	if w.done = append(w.done, r); created.Agent != "" {
		r.values[event.ByAgent] = string(created.Agent)
	}
	epoch := w.apply(command.AcquireLease{Run: r.id, Holder: "host", LeaseMs: 30_000, Agent: created.Agent, KnowsRetries: true}).Run.Epoch
	for range pickOne(w.t, 0, 1, 0, 0, 2) {
		if thread := childrun.CallOf(w.id()).Thread(r.thread); strings.Count(string(thread), "/") < 3 {
			agent := pickOne[event.AgentName](w.t, "", "research")
			w.execute(command.CreateRun{Run: event.RunID(thread), Thread: thread, Caller: r.id, CallerEpoch: epoch, Agent: agent}, &doneRun{caller: r}, "")
		}
	}
	events := batch(w.t, r.id, w.eventsOf(r)...)
	events.Epoch = &epoch
	w.apply(events)
	if r.ended = w.now; r.recorded.StartedAt != 0 {
		r.ended = r.started + event.Time(*cmp.Or(r.recorded.DurationMs, new(int64)))
	}
}

// duration returns nil if the run has only a recorded start.
func (r *doneRun) duration() *int64 {
	if r.recorded.IsZero() {
		return new(int64(r.ended - r.started))
	}
	return r.recorded.DurationMs
}

// eventsOf draws what a run does.
func (w *workshop) eventsOf(r *doneRun) (events []string) {
	record := func(content string) string {
		return `{"type":"RAW","source":"` + event.StepRecordSource + `","event":` + content + `}`
	}
	r.mails = pickOne(w.t, false, true)
	for _, tool := range []string{"pay", map[bool]string{false: "pay", true: "mail"}[r.mails]} {
		id, hasFailed := w.id(), pickOne(w.t, false, true)
		events = append(events, fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":%q,"delta":"{}"}`, id, tool),
			fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"of-%s","toolCallId":%[1]q,"content":"","metadata":{"failed":%v}}`, id, hasFailed))
		if hasFailed {
			r.failedCalls++
		}
	}
	r.model, r.input = pickOne(w.t, "m", "m", "m", "unpriced"), uint64(5+w.ids)
	events = append(events, record(fmt.Sprintf(
		`{"modelCall":"1-1","usage":[{"provider":"p.chat","model":%q,"inputTokens":%d,"outputTokens":1,"cachedInputTokens":2,"cacheWriteInputTokens":3}]}`, r.model, r.input)))
	switch r.status = pickOne(w.t, event.StatusCompleted, event.StatusWaiting, event.StatusWaiting, event.StatusFailed, event.StatusFailed, event.StatusRunning); r.status {
	case event.StatusCompleted:
		return append(events, finished)
	case event.StatusWaiting:
		return append(events, interruptedEnd(string(r.id)))
	case event.StatusFailed:
		r.code, r.class = pickOne(w.t, "agent_failed", "agent_failed", "quota", ""), pickOne(w.t, "TypeError", "RangeError")
		exception := fmt.Sprintf(`{"name":%q,"message":"thrown in %s"}`, r.class, r.id)
		return append(events, record(`{"failure":`+pickOne(w.t, exception, `{"name":"StepFailed","cause":`+exception+`}`)+`,"by":["pay#1"]}`),
			fmt.Sprintf(`{"type":"RUN_ERROR","code":%q,"message":"shown of %s"}`, r.code, r.id))
	}
	return events
}

func (w *workshop) query(since event.Time, zone string, by event.Grouping) event.StatsQuery {
	q := event.StatsQuery{
		Since: &since, Until: new(w.now + 1), Status: pickOne(w.t, "", "", "", event.StatusFailed),
		Interval: pickOne(w.t, event.IntervalHour, event.IntervalDay), TimeZone: zone, By: by,
	}
	if pickOne(w.t, false, true) {
		q.Since = &pickOne(w.t, w.done...).started
	}
	if until := pickOne(w.t, w.done...).started + event.Time(pickOne(w.t, 0, 1)); until > *q.Since && pickOne(w.t, false, true) {
		q.Until = &until
	}
	if pickOne(w.t, false, true) {
		q.Metadata = event.NewLabels(map[string]string{"customer": pickOne(w.t, "acme", "acme", "patched")})
	}
	q.Agent, q.OwnValues = pickOne[event.AgentName](w.t, "", "", "shop", "research"), pickOne(w.t, false, false, false, true)
	q.Tool, q.ThreadPrefix = pickOne(w.t, "", "", "", "mail"), pickOne(w.t, "", "", "", "a:")
	return q
}

type credential struct{ read, write reads.Readable }

func (w *workshop) credentials() []credential {
	some := reads.Readable{Prefixes: []string{"a:"}}
	for _, r := range w.done {
		if pickOne(w.t, false, true) {
			some.Runs = append(some.Runs, r.id)
		}
	}
	return []credential{{allRuns, allRuns}, {allRuns, some}, {read: some}}
}

func (c credential) allows(verb event.Verb, run event.RunID, thread event.ThreadID) bool {
	if verb == event.MayWrite {
		return mayRead(c.write, &event.Run{RunID: run, ThreadID: thread})
	}
	return mayRead(c.read, &event.Run{RunID: run, ThreadID: thread})
}

func (c credential) sees(r *doneRun) bool {
	return r != nil && !r.isDeleted && c.allows(event.MayRead, r.id, r.thread)
}

// valueOf returns the value under which a run counts, or nil.
func (c credential) valueOf(r *doneRun, by event.Grouping) *string {
	if !c.sees(r) {
		return nil
	}
	if own, isSet := r.values[by]; isSet {
		return &own
	}
	return cmp.Or(c.valueOf(r.first, by), c.valueOf(r.caller, by))
}

func (c credential) selects(q *event.StatsQuery, r *doneRun) bool {
	has := func(by event.Grouping, want string) bool {
		if q.OwnValues {
			return r.values[by] == want
		}
		value := c.valueOf(r, by)
		return value != nil && *value == want
	}
	for _, customer := range q.Metadata.All() {
		if !has(byCustomer, customer) {
			return false
		}
	}
	return c.sees(r) && r.started >= *q.Since && r.started < *q.Until && cmp.Or(q.Status, r.status) == r.status &&
		(q.Agent == "" || has(event.ByAgent, string(q.Agent))) && (q.Tool == "" || r.mails) && strings.HasPrefix(string(r.thread), q.ThreadPrefix)
}

// checkList compares the list behind the statistics with their runs, which it has in the order of the log.
func (w *workshop) checkList(q event.StatsQuery, who credential) {
	list := event.RunQuery{
		Since: q.Since, Until: q.Until, Status: q.Status, Metadata: q.Metadata, Agent: q.Agent, Tool: q.Tool, ThreadPrefix: q.ThreadPrefix,
		InheritMetadata: !q.OwnValues, Ascending: pickOne(w.t, false, true), Limit: pickOne(w.t, 1, 2, 100), MinDurationMs: pickOne[int64](w.t, 0, 0, 60_000),
	}
	if q.By == event.ByCause {
		list.Cause = pickOne[event.Cause](w.t, "agent_failed:TypeError", "agent_failed:RangeError", "agent_failed:", ":TypeError", ":")
	}
	var got, want []event.RunID
	for _, r := range w.done {
		if g, hasFailed := groupOf(r, event.ByCause, who); list.Cause != "" && (!hasFailed || g.Cause != list.Cause) {
			continue
		}
		if ms := r.duration(); who.selects(&q, r) && (list.MinDurationMs == 0 || ms != nil && *ms >= list.MinDurationMs) {
			want = append(want, r.id)
		}
	}
	for _, run := range pages(w.t, func(cursor string) ([]event.Run, string, error) {
		list.Cursor = cursor
		return w.m.CountedRuns(context.Background(), list, who.allows)
	}) {
		if who.allows(event.MayRead, run.RunID, run.ThreadID) {
			got = append(got, run.RunID)
		}
	}
	if !list.Ascending {
		slices.Reverse(want)
	}
	w.expect(fmt.Sprintf("the list of %+v", list), got, want)
}

// check reads all pages, and compares each with the runs of its period.
func (w *workshop) check(q event.StatsQuery, who credential) {
	for isComplete := false; !isComplete; {
		got, err := w.m.StatsBy(context.Background(), q, who.read, who.allows)
		if err != nil || got.Complete && got.Since != *q.Since || !got.Complete && got.Since >= *q.Until {
			w.t.Fatalf("%+v: %+v, %v", q, got, err)
		}
		page := q
		page.Since = &got.Since
		runs := slices.DeleteFunc(slices.Clone(w.done), func(r *doneRun) bool { return !who.selects(&page, r) })
		total := subtotalOf(runs)
		w.expect("the totals", []any{got.Runs, got.Cost}, []any{total.Runs, total.Cost})
		w.checkIntervals(&page, got.Intervals, runs)
		w.expect(fmt.Sprintf("the groups of %+v", q), got.Groups, groupsOf(runs, q.By, who))
		isComplete, q.Until = got.Complete, &got.Since
	}
}

func (w *workshop) expect(what string, got, want any) {
	gotJSON, _ := json.Marshal(got)
	wantJSON, _ := json.Marshal(want)
	if string(gotJSON) != string(wantJSON) {
		w.t.Fatalf("%s:\n%s, want\n%s", what, gotJSON, wantJSON)
	}
}

func (w *workshop) checkIntervals(q *event.StatsQuery, intervals []event.IntervalStats, runs []*doneRun) {
	zone, err := timetable.LoadZone(q.TimeZone)
	if err != nil {
		w.t.Fatal(err)
	}
	layout := map[event.Interval]string{event.IntervalHour: "2006-01-02 15 -0700", event.IntervalDay: "2006-01-02"}[q.Interval]
	name := func(t event.Time) string { return time.UnixMilli(int64(t)).In(zone).Format(layout) }
	next := *q.Since
	for _, interval := range intervals {
		own := name(next)
		if name(interval.Start) != own || name(interval.Start-1) == own || name(interval.End-1) != own || name(interval.End) == own || next >= *q.Until {
			w.t.Fatalf("the interval of %s lasts from %d to %d", own, interval.Start, interval.End)
		}
		w.expect(own, interval.Subtotal, subtotalOf(slices.DeleteFunc(slices.Clone(runs), func(r *doneRun) bool { return name(r.started) != own })))
		next = interval.End
	}
	if next < *q.Until {
		w.t.Fatalf("the intervals end at %d, before %d", next, *q.Until)
	}
}

func subtotalOf(runs []*doneRun) event.Subtotal {
	sum := event.Subtotal{Runs: modelStats(nil).Runs, Cost: &event.CostEstimate{Complete: true}}
	var durations []int64
	for _, r := range runs {
		sum.Runs[r.status]++
		sum.ToolCalls, sum.FailedToolCalls = sum.ToolCalls+2, sum.FailedToolCalls+r.failedCalls
		sum.InputTokens, sum.OutputTokens, sum.CachedInputTokens = sum.InputTokens+r.input, sum.OutputTokens+1, sum.CachedInputTokens+2
		if r.model == "m" {
			sum.Cost.USD += float64(r.input-2)*2 + 2*1 + 1*5
		} else {
			sum.Cost.Complete, sum.Cost.UnpricedModels = false, []string{"p/unpriced"}
			sum.Cost.Gaps = []event.UsageGap{{Model: "p/unpriced", Reason: event.GapNoPrice}}
		}
		if r.status != event.StatusRunning && r.duration() != nil {
			durations = append(durations, *r.duration())
		}
	}
	if slices.Sort(durations); len(durations) > 0 {
		sum.P50Ms, sum.P99Ms = &durations[(len(durations)-1)/2], &durations[len(durations)-1-len(durations)/100]
	}
	return sum
}

func groupsOf(runs []*doneRun, by event.Grouping, who credential) []event.GroupStats {
	// Of two causes that have ended together, the one that has started last is the example.
	runs = slices.SortedStableFunc(slices.Values(runs), func(a, b *doneRun) int { return cmp.Compare(a.started, b.started) })
	groups, members := []event.GroupStats{}, map[int][]*doneRun{}
	for _, r := range runs {
		alone, isGrouped := groupOf(r, by, who)
		if !isGrouped {
			continue
		}
		at := slices.IndexFunc(groups, func(g event.GroupStats) bool {
			return g.Exception == alone.Exception && (g.Value == alone.Value || g.Value != nil && alone.Value != nil && *g.Value == *alone.Value)
		})
		if at < 0 {
			at, groups = len(groups), append(groups, alone)
		} else if alone.LatestAt >= groups[at].LatestAt {
			groups[at] = alone
		}
		members[at] = append(members[at], r)
		groups[at].Subtotal = subtotalOf(members[at])
		if by == event.ByCause {
			addRankings(&groups[at], members[at], who)
		}
	}
	slices.SortFunc(groups, by.Compare)
	return groups
}

// addRankings gives a cause the counts of its texts.
func addRankings(g *event.GroupStats, runs []*doneRun, who credential) {
	var messages, steps []event.RankedText
	g.HiddenRuns = 0
	for _, r := range runs {
		alone, _ := groupOf(r, event.ByCause, who)
		messages = append(messages, event.RankedText{Text: alone.Example.Message, Runs: 1})
		if alone.Example.Step == "" {
			g.HiddenRuns++
		}
	}
	if visible := uint64(len(runs)) - g.HiddenRuns; visible > 0 {
		steps = append(steps, event.RankedText{Text: "pay", Runs: visible})
	}
	g.Messages, g.Steps = event.NewRanking(messages), event.NewRanking(steps)
}

// groupOf returns the group of a run, without its figures.
func groupOf(r *doneRun, by event.Grouping, who credential) (g event.GroupStats, isGrouped bool) {
	switch by {
	case event.ByTenant:
		if tenant := event.Tenant(r.id); tenant != "" {
			g.Value = new(strings.TrimSuffix(tenant, ":"))
		}
	case event.ByCause:
		if r.code != "" {
			g.Value = &r.code
		}
		g.LatestAt, g.Example = r.ended, &event.FailureExample{RunID: r.id, Message: "shown of " + string(r.id)}
		if who.allows(event.MayWrite, r.id, r.thread) {
			g.Exception, g.Example.Message, g.Example.Step = r.class, "thrown in "+string(r.id), "pay#1"
		}
		g.Cause = event.Cause(r.code + ":" + g.Exception)
	default:
		g.Value = who.valueOf(r, by)
	}
	return g, by != event.ByCause || r.status == event.StatusFailed
}

func TestGroupsBeyondTheLimitAreSummedUp(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	m := open(t, "")
	defer m.close(t)
	for tenants := range slices.Chunk(make([]struct{}, event.MaxGroups+3), 1000) {
		var creations []command.Command
		for i := range tenants {
			id := fmt.Sprint(m.Applied(), "-", i, ":r")
			creations = append(creations, command.CreateRun{Run: event.RunID(id), Thread: event.ThreadID(id)})
		}
		m.do(t, creations...)
	}
	stats, err := m.StatsBy(t.Context(), event.StatsQuery{By: event.ByTenant}, allRuns, nil)
	if err != nil || len(stats.Groups) != event.MaxGroups+1 || *stats.GroupsComplete {
		t.Fatalf("%d groups, %v", len(stats.Groups), err)
	}
	if rest := stats.Groups[event.MaxGroups]; !rest.Rest || rest.Value != nil || rest.CountRuns() != 3 {
		t.Errorf("the last group is %+v", rest)
	}
}
