package projection

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// The time from a call's start to its result includes the wait for other tools and for a person. Only the step of a tool measures how
// long the tool itself has run. This file reads that from the step records.

// stepDuration is how long the step of a tool has run.
type stepDuration struct {
	ms       int64
	run      string // as in [toolsFold.run]
	measured bool
}

// toolStepDuration returns the call and the duration in a step record that ends a tool. ok is false for any other event.
func toolStepDuration(raw []byte) (callID string, ms int64, ok bool) {
	if !mayNameToolStep(raw) || !event.IsStepRecord(raw) {
		return "", 0, false
	}
	record := scan.Field(raw, "event")
	name := jsonbytes.GoString(scan.Field(record, "step")) // such as "outer#1/tool:CALL#1"
	label, _, _ := strings.Cut(name[strings.LastIndexByte(name, '/')+1:], "#")
	kind, escaped, _ := strings.Cut(label, ":")
	callID, err := url.PathUnescape(escaped)
	if err != nil || kind != "tool" && kind != "execute" {
		return "", 0, false
	}
	// Below 2^53, a float64 has each whole number, and the conversion cannot overflow.
	took, err := strconv.ParseFloat(string(scan.Field(record, "tookMs")), 64)
	if err != nil || !(took >= 0 && took < 1<<53) {
		return "", 0, false
	}
	return callID, int64(took), true
}

// mayNameToolStep is a quick test that most other records fail. An escape can stand for any character of a step's name.
func mayNameToolStep(raw []byte) bool {
	return scan.Index(raw, "tool:") >= 0 || scan.Index(raw, "execute:") >= 0 || scan.Index(raw, `\u00`) >= 0
}

func (t *toolsFold) applyStepRecord(raw []byte) {
	if id, ms, ok := toolStepDuration(raw); ok {
		t.setDuration(id, ms)
	}
}

// setDuration records how long a tool has run. It reports false if the history lacks the call.
func (t *toolsFold) setDuration(id string, ms int64) bool {
	c := t.byID[t.ids.call(id)]
	if c == nil {
		return false
	}
	if c.took.run == t.run { // a call can have both kinds of step
		ms = max(ms, c.took.ms)
	}
	c.took = stepDuration{ms, t.run, true}
	return true
}

// tookMs returns how long the tool has run for the call's result, if a step has measured that.
func (c *toolCall) tookMs() (int64, bool) {
	return c.took.ms, c.took.measured && c.resulted != nil && !c.interrupted && c.took.run == c.resultRun
}
