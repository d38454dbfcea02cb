package fsm

import (
	"testing"
	"testing/synctest"
	"time"
)

// Step records wake the readers of their run and thread with the next other event, or after 100 ms.
func TestStepRecordsWakeReadersLater(t *testing.T) {
	t.Parallel()
	const record = `{"type":"RAW","source":"runlog.record","event":{"step":"a#1"}}`
	synctest.Test(t, func(t *testing.T) {
		m := open(t, t.TempDir())
		defer m.close(t)
		m.do(t, batch(t, "r", `{"type":"RUN_STARTED","threadId":"t"}`))
		run, thread := m.Watch("r"), m.WatchThread("t")
		defer run.Close()
		defer thread.Close()
		expect := func(when string, after time.Duration, want bool) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			for name, c := range map[string]<-chan struct{}{"run": run.C(), "thread": thread.C()} {
				woken := len(c) > 0
				if woken {
					<-c
				}
				if woken != want {
					t.Errorf("%s: the reader of the %s is woken: %t, want %t", when, name, woken, want)
				}
			}
		}

		version := run.Version()
		m.do(t, batch(t, "r", record, record))
		if page, err := m.Records(t.Context(), "r", 1, 10, 1<<20); err != nil || len(page.Records) != 2 {
			t.Errorf("a read gets %d records, %v", len(page.Records), err)
		}
		if run.Version() <= version {
			t.Error("the version has not grown")
		}
		expect("after 99 ms", 99*time.Millisecond, false)
		m.do(t, batch(t, "r", record))
		expect("100 ms after the first record", time.Millisecond, true)

		for _, others := range [][]string{
			{`{"type":"CUSTOM","name":"runlog.record","value":1}`},
			{`{"type":"RAW","source":"other","event":1}`},
			{record, `{"type":"CUSTOM","name":"n","value":1}`, record},
		} {
			m.do(t, batch(t, "r", record))
			expect("after a record", 0, false)
			m.do(t, batch(t, "r", others...))
			expect("after another event", 0, true)
			expect("a second later", time.Second, false)
		}
	})
}
