package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/pricelist"
)

// BenchmarkStats counts 200,000 runs of 30 days and 500 customers. Of five runs, one is a child, one resumes an interrupt, and
// one fails. Each has a tool call and tokens.
func BenchmarkStats(b *testing.B) {
	cfg := Config{Dir: b.TempDir(), ScanTime: time.Hour, FlushTimeout: time.Hour, Fatal: func(err error) { panic(err) }}
	opened, err := Open(cfg)
	if err != nil {
		b.Fatal(err)
	}
	m := &machine{opened, cfg}
	defer m.close(b)
	m.do(b, command.RaiseLevel{Level: event.LevelCurrent})
	const chats, since, periodMs = 200_000 / 5, 1_780_000_000_000, 30 * 24 * hourMs
	for n := range chats {
		for _, result := range m.doAt(event.Time(since+n*(periodMs/chats)), chatOfFiveRuns(b, n)...) {
			if result.Refusal != nil {
				b.Fatal(result.Refusal)
			}
		}
	}
	m.flushNow(b)
	m.indexNow(b)
	m.onFlusher(b, func() {
		defer m.state.RenewView()
		for isComplete := false; !isComplete && err == nil; {
			isComplete, err = m.state.Store.IndexLabels(10_000)
		}
	})
	if err != nil {
		b.Fatal(err)
	}
	all := event.RunFilter{Since: new(event.Time(since)), Until: new(event.Time(since + periodMs))}
	labelled := func(name, value string) event.RunFilter {
		filter := all
		filter.Metadata = event.NewLabels(map[string]string{name: value})
		return filter
	}
	ofTenant := labelled("customer", "7")
	ofTenant.ThreadPrefix = "tenant-7:"
	for _, c := range []struct {
		name string
		q    event.StatsQuery
	}{
		{"totals", event.StatsQuery{RunFilter: all}},
		{"interval=hour", event.StatsQuery{RunFilter: all, Interval: event.IntervalHour, TimeZone: "Europe/Berlin"}},
		{"filter of all", event.StatsQuery{RunFilter: labelled("app", "shop")}},
		{"by=tenant", event.StatsQuery{RunFilter: all, By: event.ByTenant}},
		{"by=agent", event.StatsQuery{RunFilter: all, By: event.ByAgent}},
		{"by=cause", event.StatsQuery{RunFilter: all, By: event.ByCause}},
		{"by=metadata", event.StatsQuery{RunFilter: all, By: byCustomer}},
		{"filter of one customer", event.StatsQuery{RunFilter: labelled("customer", "7")}},
		{"filter of a tenth", event.StatsQuery{RunFilter: labelled("shard", "7")}},
		{"filter of one agent", event.StatsQuery{Since: all.Since, Until: all.Until, Agent: "agent-7"}},
		{"a customer of a tenant", event.StatsQuery{RunFilter: ofTenant}},
		{"own values of one customer", event.StatsQuery{RunFilter: labelled("customer", "7"), OwnValues: true}},
	} {
		b.Run(c.name, func(b *testing.B) {
			// Only the new requests get prices, so that the ratios include their cost.
			if m.searchSettings.Prices = nil; c.q.Interval != "" || c.q.By != "" {
				m.searchSettings.Prices = pricelist.Parse(b, `{"m":{"input_cost_per_token":1e-6,"output_cost_per_token":5e-6}}`)
			}
			for b.Loop() {
				if _, err := m.StatsBy(b.Context(), c.q, allRuns, credential{allRuns, allRuns}.allows); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func chatOfFiveRuns(b *testing.B, n int) (commands []command.Command) {
	thread := event.ThreadID(fmt.Sprint("tenant-", n%50, ":chat-", n))
	create := func(run command.CreateRun, start string) {
		run.Started = new(ev(b, start))
		commands = append(commands, run)
	}
	turn := func(name, metadata string) command.CreateRun {
		return command.CreateRun{Run: event.RunID(thread) + event.RunID(name), Thread: thread, Metadata: []byte(`{"app":"shop"` + metadata + `}`)}
	}
	finish := func(run event.RunID, epoch *event.Epoch, end string) {
		events := batch(b, run, fmt.Sprintf(`{"type":"TOOL_CALL_CHUNK","toolCallId":%q,"toolCallName":"pay","delta":"{}"}`, run),
			fmt.Sprintf(`{"type":"TOOL_CALL_RESULT","messageId":"r","toolCallId":%q,"content":"ok"}`, run),
			end[:len(end)-1]+`,"usage":[{"model":"m","inputTokens":900,"outputTokens":40}]}`)
		events.Epoch = epoch
		commands = append(commands, events)
	}
	customer := fmt.Sprintf(`,"customer":"%d","shard":"%d"`, n%500, n%10)
	caller, childThread := turn("-calls", customer), childrun.CallOf("research").Thread(thread)
	caller.Holder, caller.LeaseMs = "host", 30_000
	child := turn("", "")
	child.Run, child.Thread, child.Caller, child.CallerEpoch = event.RunID(childThread), childThread, caller.Run, 1
	create(caller, started)
	create(child, started)
	finish(child.Run, nil, finished)
	finish(caller.Run, new(event.Epoch(1)), finished)
	for _, next := range []struct {
		run        command.CreateRun
		start, end string
	}{
		{turn("-asks", customer), started, interruptedEnd("q")},
		{turn("-resumes", ""), `{"type":"RUN_STARTED","input":{"messages":[],"resume":[{"interruptId":"q","status":"resolved"}]}}`, finished},
		{turn("-fails", customer), started, failed},
	} {
		if next.end == failed {
			next.run.Agent = event.AgentName(fmt.Sprint("agent-", n%20))
		}
		create(next.run, next.start)
		finish(next.run.Run, nil, next.end)
	}
	return commands
}
