package event

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// FixedRuns has the values that a grant gives to each run that its credential creates. For example, a browser's ticket can fix
// the agent, so that the user cannot choose another one. A request with another value is rejected. Fields that are not set stay
// the caller's choice. Its JSON is part of the API.
type FixedRuns struct {
	// Agent is nil if the caller chooses. An empty name gives the runs to the hosts that name no agent.
	Agent *AgentName `json:"agent,omitempty"`
	// OnBusy says what happens if the thread has an open run: "allow", "reject", "enqueue" or "interrupt". The caller can always
	// choose "reject".
	OnBusy string `json:"onBusy,omitempty"`
	Limit  *Limit `json:"limit,omitempty"`
	// Metadata is a JSON object. The caller can add other fields.
	Metadata json.RawMessage `json:"metadata,omitempty"`
	Priority Priority        `json:"priority,omitempty"`
}

// MaxFixedMetadataBytes limits [FixedRuns.Metadata].
const MaxFixedMetadataBytes = 4 << 10

// String returns the values as JSON.
func (f *FixedRuns) String() string {
	text, _ := json.Marshal(f) // fails only for metadata that check rejects
	return string(text)
}

func (f *FixedRuns) check() error {
	switch {
	case !f.Priority.Valid():
		return errors.New("runs.priority must be high, normal or low")
	case !slices.Contains([]string{"", "allow", "reject", "enqueue", "interrupt"}, f.OnBusy):
		return errors.New("runs.onBusy must be allow, reject, enqueue or interrupt")
	case f.Limit != nil && (f.Limit.Max < 1 || f.Limit.Max > MaxLimit):
		return fmt.Errorf("runs.limit.max must be between 1 and %d", MaxLimit)
	case len(f.Metadata) > MaxFixedMetadataBytes:
		return fmt.Errorf("runs.metadata has more than %d bytes", MaxFixedMetadataBytes)
	}
	if f.Agent != nil && *f.Agent != "" {
		if err := CheckID("runs.agent", string(*f.Agent)); err != nil {
			return err
		}
	}
	if f.Limit != nil {
		if err := CheckID("runs.limit.key", f.Limit.Key); err != nil {
			return err
		}
	}
	if f.Metadata == nil {
		return nil
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(f.Metadata, &fields); err != nil || fields == nil || !utf8.Valid(f.Metadata) || scan.Depth(f.Metadata) > MaxDepth {
		return errors.New("runs.metadata must be a JSON object")
	}
	return nil
}

// checkUnsetRuns rejects grants in which runs or one of its fields is null, or onBusy or priority is empty. That is usually a variable
// without a value, and the grant would allow more than its author meant.
func checkUnsetRuns(raw []byte) error {
	var grants []struct{ Runs json.RawMessage }
	if err := json.Unmarshal(raw, &grants); err != nil {
		return err
	}
	for _, g := range grants {
		if scan.IsNull(g.Runs) {
			return errors.New("have runs without a value; leave the field out to fix nothing")
		}
		fields := scan.Fields(g.Runs)
		for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
			if scan.IsNull(value) || (string(name) == "onBusy" || string(name) == "priority") && string(value) == `""` {
				return fmt.Errorf("have runs.%s without a value; leave the field out to let the caller choose", name)
			}
		}
	}
	return nil
}
