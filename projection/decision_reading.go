package projection

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/rawjson"
)

// ReadDecision reports whether the payload of a decision says yes to a call, and whether it says no to all calls. LangChain's
// payloads can decide about several. If neither is so, the payload is unclear, or is input for the agent.
func ReadDecision(payload []byte) (approves, denies bool) {
	v := VerdictOf(payload)
	return v == event.VerdictApproved || v == event.VerdictMixed, v == event.VerdictDenied
}

// VerdictOf returns what the payload of a resolved decision says.
func VerdictOf(payload []byte) event.Verdict {
	var verdicts []verdict
	if v := verdictOf(payload); v != verdictUnclear {
		verdicts = append(verdicts, v)
	}
	verdicts = append(verdicts, reviewVerdicts(payload)...)
	approves, denies := slices.Contains(verdicts, verdictApproves), slices.Contains(verdicts, verdictDenies)
	switch isClear := !slices.Contains(verdicts, verdictUnclear); {
	case approves && isClear && !denies:
		return event.VerdictApproved
	case approves:
		return event.VerdictMixed
	case denies && isClear:
		return event.VerdictDenied
	}
	return ""
}

// Interrupt is what an interrupt shows to a person.
type Interrupt struct {
	Interrupt []byte // its JSON
	Call      Call   // that it names, if any
}

// Equals reports whether two interrupts ask the same. It ignores the id of the call and the time of expiry, which differ each time.
func (q Interrupt) Equals(other Interrupt) bool {
	differs := func(field string) bool {
		a, b := scan.Field(q.Interrupt, field), scan.Field(other.Interrupt, field)
		return string(a) != string(b) && !rawjson.Equal(a, b)
	}
	return q.HasCallOf(other) && !slices.ContainsFunc([]string{"reason", "message", "responseSchema", "metadata"}, differs)
}

// HasCallOf reports whether two interrupts are about the same tool and arguments.
func (q Interrupt) HasCallOf(other Interrupt) bool { return sameCall(q.Call, other.Call) }
