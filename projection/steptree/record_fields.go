package steptree

import (
	"strconv"

	"github.com/runlog/runlog/event/scan"
)

// fields has the JSON values of a record, by their names.
type fields map[string][]byte

// fieldsOf splits the content of a step record, which must be an object.
func fieldsOf(content []byte) fields {
	f := fields{}
	it := scan.Fields(content)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		f[string(scan.Text(name))] = value
	}
	return f
}

// transition is what a record says about a step.
type transition uint8

const (
	noTransition  transition = iota
	attemptBegins            // {"begin":NAME}
	attemptFails             // {"retry":NAME}: another attempt follows
	stepEnds                 // {"step":NAME}: the step has its outcome
	stepCancelled            // {"cancelled":NAME}
)

// transition returns what the record says, and about which step.
func (f fields) transition() (_ transition, name string) {
	if name = f.text("step"); name != "" {
		return stepEnds, name
	}
	if name = f.text("begin"); name != "" {
		return attemptBegins, name
	}
	if name = f.text("retry"); name != "" {
		return attemptFails, name
	}
	if name = f.text("cancelled"); name != "" {
		return stepCancelled, name
	}
	return noTransition, ""
}

func (f fields) text(name string) string { return textOf(f[name]) }

// number returns a field that is a time or a duration, or 0.
func (f fields) number(name string) int64 {
	n, err := strconv.ParseFloat(string(f[name]), 64)
	if err != nil || n < 0 || n > 1<<53 {
		return 0
	}
	return int64(n)
}

// textOf returns the text of a JSON string. It is empty for any other value.
func textOf(value []byte) string {
	if !scan.IsString(value) {
		return ""
	}
	return string(scan.Text(value[1 : len(value)-1]))
}
