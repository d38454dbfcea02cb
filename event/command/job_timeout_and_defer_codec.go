package command

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of timeouts and deferred children, in commands and in the result of a claim. A deferred child
// is a run that starts when the run that has created it, its caller, has ended with one of the given statuses. In names, "ending"
// stands for these features together: see [Ending].

func (c TimeOut) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Run) }
func decodeTimeOut(w *wireDecoder) Command { return TimeOut{Run: event.RunID(w.Text())} }

// appendDeferred writes: count uvarint; per copy of a deferred child: run, event, agent, key and max varint of its limit, timeoutMs
// varint, statuses. The copies get the positions after the entry's commands.
func appendDeferred(dst []byte, children []DeferredChild) []byte {
	w := encoding.Writer{B: dst}
	w.Uvarint(uint64(len(children)))
	for _, child := range children {
		w.Text(string(child.Run))
		w.B = appendEventBytes(w.B, &child.Started)
		w.Text(string(child.Agent))
		w.Text(child.Limit.Key)
		w.Varint(int64(child.Limit.Max))
		w.Varint(child.TimeoutMs)
		w.Byte(byte(child.On))
	}
	return w.B
}

func (w *wireDecoder) deferred() (children []DeferredChild) {
	for range w.Count(9) { // an encoded child has at least 9 bytes
		child := DeferredChild{Run: event.RunID(w.Text())}
		w.event(&child.Started)
		child.Agent, child.Limit = event.AgentName(w.Text()), event.Limit{Key: w.Text(), Max: int(w.Varint())}
		child.TimeoutMs, child.On = w.Varint(), event.StatusSet(w.Byte())
		children = append(children, child)
	}
	return children
}

// hasCallerStatus reports whether a claim has got a deferred child. Its host must learn with which status the caller has ended.
func (c *ClaimResult) hasCallerStatus() bool {
	return slices.ContainsFunc(c.Runs, func(r Claimed) bool { return r.CallerStatus != "" })
}

// appendCallerStatuses appends one status for each claimed run. It is empty for a run that is not a deferred child.
func appendCallerStatuses(dst []byte, c *ClaimResult) []byte {
	for _, r := range c.Runs {
		dst = encoding.AppendBytes(dst, r.CallerStatus)
	}
	return dst
}

// callerStatuses reads what appendCallerStatuses has written into the runs of c, and returns c.
func (w *wireDecoder) callerStatuses(c *ClaimResult) *ClaimResult {
	for i := range c.Runs {
		c.Runs[i].CallerStatus = event.Status(w.Text())
	}
	return c
}
