package request

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/gateway/internal/names"
)

// This file reads the filters of lists from the query.

// Prefix reads the beginning of an id.
func (q *Query) Prefix(name string) string {
	prefix := q.Text(name)
	if len(prefix) > event.MaxIDBytes {
		q.Fail(name, "is longer than any id")
	}
	return prefix
}

// maxLabels limits the filters for metadata in one request.
const maxLabels = 16

// Labels reads the filters for metadata. They have two forms: metadata.user=ana, and metadata=user=ana for generated clients,
// because OpenAPI has no way to describe the first one that their generators agree on.
func (q *Query) Labels() event.Labels {
	labels := make(map[string]string)
	add := func(parameter, name, value string) {
		_, repeated := labels[name]
		labels[name] = value
		switch {
		case repeated:
			q.Fail(parameter, "names a field more than once")
		case len(name) > event.MaxLabelNameBytes:
			q.Fail(names.Label, fmt.Sprintf("filters find only names of at most %d bytes", event.MaxLabelNameBytes))
		case len(value) > event.MaxLabelValueBytes:
			q.Fail(parameter, fmt.Sprintf("is too long: filters find only values of at most %d bytes", event.MaxLabelValueBytes))
		case len(labels) > maxLabels:
			q.Fail(names.Label, fmt.Sprintf("can have at most %d filters", maxLabels))
		}
	}
	for _, parameter := range slices.Sorted(maps.Keys(q.values)) {
		if name, isLabel := strings.CutPrefix(parameter, names.Label+"."); isLabel {
			add(parameter, name, q.Text(parameter))
		}
	}
	for _, pair := range q.values[names.Label] {
		name, value, isPair := strings.Cut(pair, "=")
		if !isPair || name == "" {
			q.Fail(names.Label, "must be a name and a value, as in metadata=user=ana")
		}
		add(names.Label, name, value)
	}
	return event.NewLabels(labels)
}

// Time reads a time in milliseconds since 1970. It is nil if the parameter is absent.
func (q *Query) Time(name string) *event.Time {
	ms := q.Number(name)
	if ms == nil {
		return nil
	}
	// From one minute up to 10^10 ms, the time is in the first months of 1970. The client has then probably sent a duration, a date
	// or seconds. A smaller number can mean "from the beginning".
	if *ms >= leastDuration && *ms < mostSeconds {
		q.Fail(name, misreadReason(int64(*ms)))
	}
	return new(event.Time(*ms))
}
