package event

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/scan"
)

// Limits of a label. A label is a field of a run's or a thread's metadata by which lists can be filtered, such as
// "tenant":"acme". Longer fields are no labels.
const (
	MaxLabelNameBytes  = 128
	MaxLabelValueBytes = 256
)

// Labels selects runs or threads by fields of their metadata. All of them must match. The zero value selects everything.
// Two values with the same labels are equal, so queries can be compared.
type Labels struct{ encoded string }

// NewLabels returns the labels with these names and values. The value of a number or a boolean is its JSON text.
func NewLabels(values map[string]string) Labels {
	var w encoding.Writer
	for _, name := range slices.Sorted(maps.Keys(values)) {
		w.Text(name)
		w.Text(values[name])
	}
	return Labels{string(w.B)}
}

// IsZero reports whether there are no labels.
func (l Labels) IsZero() bool { return l.encoded == "" }

// All returns the names and values, sorted by name.
func (l Labels) All() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for r := encoding.Read([]byte(l.encoded)); ; {
			if name, value := r.Text(), r.Text(); r.Err() != nil || !yield(name, value) {
				return
			}
		}
	}
}

// Match reports whether a JSON object has all the labels.
func (l Labels) Match(metadata []byte) bool {
	if l.IsZero() {
		return true
	}
	has := LabelsIn(metadata)
	for name, want := range l.All() {
		if value, ok := has[name]; !ok || value != want {
			return false
		}
	}
	return true
}

// LabelsIn returns the fields of a JSON object that filters can find: short texts, numbers and booleans. If a name is
// repeated, the last field counts.
func LabelsIn(metadata []byte) map[string]string {
	labels := make(map[string]string)
	fields := scan.Fields(bytes.TrimSpace(metadata))
	for rawName, value, ok := fields.Next(); ok; rawName, value, ok = fields.Next() {
		name := string(scan.Text(rawName))
		delete(labels, name) // an earlier field with this name no longer counts, even if this one is no label
		switch {
		case scan.IsString(value):
			value = scan.Text(value[1 : len(value)-1])
		case scan.IsObject(value), scan.IsArray(value), scan.IsNull(value):
			continue
		}
		if len(name) <= MaxLabelNameBytes && len(value) <= MaxLabelValueBytes {
			labels[name] = string(value)
		}
	}
	return labels
}
