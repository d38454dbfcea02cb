package continuation

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A host that replays steps hands out their results in the recorded order. For example, the agent has called A, computed for 5 s,
// and called B, whose result came first. In a replay, A must then wait until the agent calls B again. The host waits for as long
// as the earlier host needed to get there, and it does the same for the cancel of a step.
//
// After a takeover, the host reads that duration from the times in the log. But a retry gets the failed run's records without
// their times. So this file adds the duration to a record as the field "ms", if another step may have to wait for that record.
//
// A scope is the agent's function, or the function of one step. An epoch identifies one host of the run.

// minElapsedMs is the shortest time that is worth the field. Hosts use the same limit when they write "ms".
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

// setElapsedMs sets rec.elapsedMs to the time since the host's first record in rec's scope. It does so only for a record that
// other steps may wait for: a cancel, or the begin of a step that overlaps with others. e is the same record as the log has it.
func (p hostTimes) setElapsedMs(rec *retryRecord, e event.Record) {
	key := hostScope{e.Epoch, scopeOf(rec.name)}
	if p[key] == nil {
		p[key] = &scopeTime{entered: e.Time, open: map[string]bool{}}
	}
	s := p[key]
	delete(s.open, rec.name)
	// A step overlaps if others are open, or if its begin record has the field "seen" (otherwise rec.seen is -1). That field says
	// how many results the step's caller had got. begins is false for a "retry" record, although that has the kind begin, too.
	if rec.kind == cancel || rec.begins() && (len(s.open) > 0 || rec.seen >= 0) {
		rec.elapsedMs = int64(e.Time - s.entered)
	}
	if rec.kind == begin {
		s.open[rec.name] = true
	}
}

// withElapsedMs sets the field "ms" in the content of a record, unless ms is very short or the record already has a higher value.
func withElapsedMs(content []byte, ms int64) []byte {
	stored, _ := strconv.ParseInt(string(scan.Field(content, "ms")), 10, 64) // 0 if the record has no such field
	if ms < minElapsedMs || ms <= stored {
		return content
	}
	return withNumber(content, "ms", ms)
}
