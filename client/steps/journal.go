package steps

import (
	"strings"
	"sync"

	"github.com/runlog/runlog/event"
)

// journal is a host's view of the step records and tool calls of its run. journal_reading.go fills it with what earlier hosts have
// stored. Later, the host adds those of its own records that the next attempt of a step can need.
type journal struct {
	mu        sync.Mutex
	histories stepHistories

	// progressEpoch serves to notice a run that crashes each of its hosts. Each new lease raises the run's epoch, and the epochs
	// after progressEpoch count as takeovers without progress. It is the epoch in which a step last finished, plus 1 for each
	// host that has since released the run on purpose, because that is no crash.
	progressEpoch event.Epoch
	replayed      int // the number of steps that earlier hosts have called

	tokens          tokens          // the model usage in all records of this run
	callsOfThisHost map[string]bool // the ids of the tool calls that this host has stored
	retriedCalls    map[string]bool // if this run is a retry: the ids of the tool calls in the failed runs before it

	// What the log had when this host took the run. Its events are read only if they are needed.
	open      []span                  // the messages and tool calls that have a START and no END
	calls     map[string]event.Offset // the first TOOL_CALL_START with each id
	hasResult map[string]bool         // the ids of the calls with a TOOL_CALL_RESULT, also one that a retry has inherited
}

func newJournal() *journal {
	return &journal{
		histories: newStepHistories(), progressEpoch: 1, callsOfThisHost: map[string]bool{}, retriedCalls: map[string]bool{},
		calls: map[string]event.Offset{}, hasResult: map[string]bool{},
	}
}

func (j *journal) history(name string) stepHistory {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.histories.steps[name]
}

// expected returns the steps that earlier hosts have called in one scope, and that this host must call, too. prefix names
// the scope: it is "outer#1/" inside the step outer#1, and empty for the agent.
func (j *journal) expected(prefix string) []expectedCall {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.histories.expected(prefix)
}

// unordered returns the names in one scope that records have marked as unordered.
func (j *journal) unordered(prefix string) []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.histories.unordered[prefix]
}

// allNamesHavePrefix reports whether the names of all recorded steps begin with prefix.
func (j *journal) allNamesHavePrefix(prefix string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for name := range j.histories.steps {
		if !strings.HasPrefix(name, prefix) {
			return false
		}
	}
	return true
}

// add adds a record that this host has stored. It counts the tokens of each record, but keeps only those that another attempt can
// need.
func (j *journal) add(r record) {
	j.tokens.addList(r.Usage)
	isFailedAttempt, isInsideStep := r.Retry != "", prefixOf(r.name()) != ""
	if isFailedAttempt || isInsideStep {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.histories.add(&r, noPosition)
	}
}

// takeovers returns the number of takeovers in a row without a finished step, for a host with this epoch. Leases is the number
// of leases that the run has had up to an epoch.
func (j *journal) takeovers(epoch event.Epoch) int { return epoch.Leases() - j.progressEpoch.Leases() }

// recordCalls records the tool calls among events that this host has stored.
func (j *journal) recordCalls(events []event.Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range events {
		if e.Header.Type == event.TypeToolCallStart {
			j.callsOfThisHost[e.Header.ID] = true
		}
	}
}

// hasMade reports whether this run is known to have made a call.
func (j *journal) hasMade(callID string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.callsOfThisHost[callID] || j.calls[callID] != 0 // no call has offset 0, which is RUN_STARTED
}
