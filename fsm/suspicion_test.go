package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/tier"
)

// Each host writes the same events, and then dies.
func TestProgressClearsSuspicion(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const (
		begin       = `{"type":"RAW","source":"runlog.record","event":{"begin":"a"}}`
		result      = `{"type":"RAW","source":"runlog.record","event":{"step":"a","value":1}}`
		interrupted = `{"type":"RAW","source":"runlog.record","event":{"step":"a","interrupted":true}}`
		survives    = 40
	)
	results := func(n int) []string { return slices.Repeat([]string{result}, n) }
	for name, c := range map[string]struct {
		events        []string
		apart         event.Time
		hosts, before int // before level 10
	}{
		"nothing":                            {nil, 1000, 3, 3},
		"a step that begins":                 {[]string{begin, custom(1)}, 1000, 3, 3},
		"an interrupted step":                {[]string{interrupted, begin}, 1000, 3, survives},
		"an interrupted step and a model":    {[]string{interrupted, begin, result, begin}, 1000, 3, survives},
		"the same, rarely":                   {[]string{interrupted, begin, result, begin}, anHour, survives, survives},
		"an interrupted step and four steps": {append([]string{interrupted}, results(4)...), 1000, 21, survives},
		"a step that finishes":               {[]string{begin, result}, 1000, 19, survives},
		"a step that finishes, rarely":       {[]string{begin, result}, anHour, survives, survives},
		"many steps":                         {results(32), 1000, 24, survives},
		"an agent without any step":          {[]string{custom(1)}, 1000, 19, survives},
	} {
		for level, want := range map[event.Level]int{command.LevelRetries: c.before, command.LevelEndings: c.hosts, command.LevelIdleRuns: c.hosts} {
			m := open(t, "")
			m.do(t, command.RaiseLevel{Level: level}, command.CreateRun{Run: "r", Thread: "t", Started: new(ev(t, started))})
			hosts := 0
			for ; hosts < survives; hosts++ {
				pick := command.Pick{Run: "r", Epoch: event.Epoch(hosts), Company: 1}
				got := m.do(t, &command.ClaimRuns{Holder: "h", LeaseMs: 1000, MaxTakeovers: 2, Key: event.IdempotencyKey{byte(hosts + 1)}, Picks: []command.Pick{pick}})[0].Claimed()
				if len(got) == 0 {
					break
				}
				for _, raw := range c.events {
					a := batch(t, "r", raw)
					a.Epoch = &got[0].Epoch
					m.doAt(noon+event.Time(hosts+1)*c.apart, a)
				}
				m.do(t, command.ExpireLease{Run: "r", Epoch: got[0].Epoch, Tail: got[0].Tail + event.Offset(len(c.events))})
			}
			run, err := m.Run(t.Context(), "r")
			if stopped := run.Error != nil && run.Error.Code == event.CodeTooManyTakeovers; err != nil || hosts != want || stopped != (want < survives) {
				t.Errorf("%s at level %d: %s after %d hosts, want %d; %v", name, level, run.Status, hosts, want, err)
			}
			if run.Error != nil && strings.Contains(run.Error.Message, "blocked event loop") != (level == command.LevelIdleRuns) {
				t.Errorf("%s at level %d: the error says %q", name, level, run.Error.Message)
			}
			m.close(t)
		}
	}
}

func TestSuspicionIsStored(t *testing.T) {
	t.Parallel()
	everywhere(t, func(m *machine) {
		m.doAt(noon, command.RaiseLevel{Level: command.LevelEndings})
		m.do(t, command.CreateRun{Run: "r", Thread: "t", Started: new(ev(t, started))}, command.AcquireLease{Run: "r", Holder: "h", LeaseMs: 1000},
			command.ExpireLease{Run: "r", Epoch: 1, Tail: 1}, &command.ClaimRuns{Holder: "g", LeaseMs: 1000, Picks: []command.Pick{{Run: "r", Epoch: 1}}})
		cutOff := batch(t, "r", `{"type":"RAW","source":"runlog.record","event":{"step":"a","interrupted":true}}`)
		cutOff.Epoch = new(event.Epoch(2))
		m.do(t, cutOff)
	}, func(m *machine, where string) {
		want := command.Suspicion{Deaths: 1, LateDeaths: 1, Owed: 3, Streak: command.Streak{Deaths: 1, Last: noon}}
		if views, _ := m.Leases(); views[0].Offer.Dispatch.Suspicion != want {
			t.Errorf("%s: %+v", where, views[0].Offer.Dispatch.Suspicion)
		}
	})
}
