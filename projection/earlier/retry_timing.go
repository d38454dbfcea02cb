package earlier

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A host that replays steps waits for a recorded call or cancel as long as the earlier host has needed. It reads that time from
// the log, but the records of a retry come without times. So a record gets the field "ms" if another step may have to wait for it.

// minElapsedMs is the shortest time that is worth the field. The packages use the same.
const minElapsedMs = 1000

// hostTimes tracks when each host of one run has entered each scope.
type hostTimes map[hostScope]*scopeTime

type hostScope struct {
	epoch event.Epoch
	scope string
}

type scopeTime struct {
	entered event.Time      // the time of its first record
	open    map[string]bool // the steps that have begun, and have no later record
}

// setElapsedMs sets the ms of a record: the time since its host has entered its scope.
func (p hostTimes) setElapsedMs(m *retryRecord, e event.Record) {
	key := hostScope{e.Epoch, scopeOf(m.name)}
	if p[key] == nil {
		p[key] = &scopeTime{entered: e.Time, open: map[string]bool{}}
	}
	s := p[key]
	delete(s.open, m.name)
	if m.kind == cancel || m.begins() && (len(s.open) > 0 || m.seen >= 0) {
		m.ms = int64(e.Time - s.entered)
	}
	if m.kind == begin {
		s.open[m.name] = true
	}
}

// withElapsedMs returns the content of a record with at least that many ms.
func withElapsedMs(content []byte, ms int64) []byte {
	stored, _ := strconv.ParseInt(string(scan.Member(content, "ms")), 10, 64) // otherwise there are none
	if ms < minElapsedMs || ms <= stored {
		return content
	}
	return withNumber(content, "ms", ms)
}
