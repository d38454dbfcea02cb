package earlier

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A host waits for a recorded call or cancel as long as the earlier host has needed. It reads that time from the log, but the
// records of a retry come without times. So they get the member ms, where another step may have to wait for them.

// minPaceMs is the shortest time that is worth the member. The packages use the same.
const minPaceMs = 1000

// pace follows the hosts of one run through their scopes.
type pace map[hostScope]*scopePace

type hostScope struct {
	epoch event.Epoch
	scope string
}

type scopePace struct {
	entered event.Time
	open    map[string]bool
}

// take sets the ms of a mark.
func (p pace) take(m *mark, e event.Record) {
	key := hostScope{e.Epoch, scopeOf(m.name)}
	if p[key] == nil {
		p[key] = &scopePace{entered: e.Time, open: map[string]bool{}}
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

// withPace returns the content of a record with at least that many ms.
func withPace(content []byte, ms int64) []byte {
	stored, _ := strconv.ParseInt(string(scan.Member(content, "ms")), 10, 64) // otherwise there are none
	if ms < minPaceMs || ms <= stored {
		return content
	}
	return withNumber(content, "ms", ms)
}
