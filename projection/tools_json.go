package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file writes a tool history as the HTTP API has it.

// status returns the call's status as the HTTP API names it.
func (c *toolCall) status() string {
	switch {
	case c.interrupted:
		return "interrupted"
	case c.resulted != nil:
		return "completed"
	case c.pending:
		return "pending"
	case c.ended != nil:
		return "called"
	}
	return "streaming"
}

// recordedMs returns the time from the call's start to its result, according to the timestamps of these two events. It
// returns false if one of them has no timestamp, or if the result is the earlier one.
func (c *toolCall) recordedMs() (int64, bool) {
	return int64(c.endStamp.at - c.startStamp.at), c.startStamp.set && c.endStamp.set && c.endStamp.at >= c.startStamp.at
}

// ShowRecorded adds recordedMs to the JSON of the calls that a tool history has now. It is for imported runs, whose times
// in the log are those of the import.
func ShowRecorded(tools Fold) {
	for _, c := range tools.(*toolsFold).list {
		c.showRecorded = true
	}
}

// AppendJSON appends the array of calls.
func (t *toolsFold) AppendJSON(dst []byte) []byte {
	return t.appendCalls(dst, t.list, false)
}

func (t *toolsFold) outcome(c *toolCall) event.CallOutcome {
	return t.outcomes.outcome(jsonbytes.KeyOf(c.id))
}

func (t *toolsFold) appendCall(dst []byte, c *toolCall, brief bool) []byte {
	if brief {
		return c.appendBrief(dst, t.outcome(c))
	}
	return c.appendJSON(dst, t.outcome(c))
}

func (t *toolsFold) appendCalls(dst []byte, calls []*toolCall, brief bool) []byte {
	dst = append(dst, '[')
	for i, c := range calls {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = t.appendCall(dst, c, brief)
	}
	return append(dst, ']')
}

// appendBrief appends the call without its result, and with the beginning of its arguments.
func (c *toolCall) appendBrief(dst []byte, outcome event.CallOutcome) []byte {
	dst = jsonbytes.AppendField(append(dst, '{'), "toolCallId", jsonbytes.OrEmpty(c.id))
	dst = jsonbytes.AppendField(dst, "runId", c.run)
	dst = jsonbytes.AppendField(dst, "name", jsonbytes.OrEmpty(c.name))
	dst = append(append(append(jsonbytes.AppendFieldName(dst, "arguments"), '"'), beginning(c.args, briefArguments)...), '"')
	dst = c.appendOutcome(dst, outcome)
	dst = appendMoment(dst, "started", &c.started)
	dst = appendMoment(dst, "ended", c.ended)
	return append(c.appendResultPosition(dst), '}')
}

// appendResultPosition appends where and when the call has got its result.
func (c *toolCall) appendResultPosition(dst []byte) []byte {
	dst = appendMoment(dst, "result", c.resulted)
	if c.resultRun != c.run {
		dst = jsonbytes.AppendField(dst, "resultRunId", c.resultRun)
	}
	return dst
}

func (c *toolCall) appendJSON(dst []byte, outcome event.CallOutcome) []byte {
	dst = append(dst, '{')
	dst = jsonbytes.AppendField(dst, "toolCallId", jsonbytes.OrEmpty(c.id))
	dst = jsonbytes.AppendField(dst, "runId", c.run)
	dst = jsonbytes.AppendField(dst, "name", jsonbytes.OrEmpty(c.name))
	dst = append(jsonbytes.AppendFieldName(dst, "arguments"), '"')
	dst = append(append(dst, c.args...), '"')
	dst = c.appendOutcome(dst, outcome)
	dst = jsonbytes.AppendField(dst, "parentMessageId", c.parent)
	dst = jsonbytes.AppendField(dst, "subagentRunId", c.subagent)
	dst = appendMoment(dst, "started", &c.started)
	dst = appendMoment(dst, "ended", c.ended)
	dst = c.appendResultPosition(dst)
	dst = jsonbytes.AppendField(dst, "resultMessageId", c.resultMessageID)
	dst = jsonbytes.AppendField(dst, "result", c.result)
	return append(dst, '}')
}

// appendOutcome appends the fields that say how the call went.
func (c *toolCall) appendOutcome(dst []byte, outcome event.CallOutcome) []byte {
	dst = jsonbytes.AppendField(dst, "status", `"`+c.status()+`"`)
	if c.failed {
		dst = jsonbytes.AppendField(dst, "failed", "true")
	}
	dst = jsonbytes.AppendField(dst, "outcome", `"`+string(outcome)+`"`)
	if ms, ok := c.tookMs(); ok {
		dst = strconv.AppendInt(jsonbytes.AppendFieldName(dst, "tookMs"), ms, 10)
	}
	if ms, ok := c.recordedMs(); ok && c.showRecorded {
		dst = strconv.AppendInt(jsonbytes.AppendFieldName(dst, "recordedMs"), ms, 10)
	}
	return dst
}

// appendMoment appends two fields whose names begin with what, such as startedOffset and startedAt.
func appendMoment(dst []byte, what string, m *moment) []byte {
	if m == nil {
		return dst
	}
	dst = strconv.AppendUint(jsonbytes.AppendFieldName(dst, what+"Offset"), uint64(m.offset), 10)
	return strconv.AppendInt(jsonbytes.AppendFieldName(dst, what+"At"), int64(m.at), 10)
}
