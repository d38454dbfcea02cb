package command

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of an [event.Job], in the command that creates a run and in the result of a claim. A Job has the
// options that a run passes on to its children and retries, such as its priority.

func appendJob(dst []byte, j event.Job) []byte {
	w := encoding.Writer{B: dst}
	w.Flag(j.KeepWaiting)
	w.Text(string(j.Priority))
	w.Varint(int64(j.ScheduledAt))
	return w.B
}

func (w *wireDecoder) job() event.Job {
	return event.Job{KeepWaiting: w.Flag(), Priority: w.priority(), ScheduledAt: event.Time(w.Varint())}
}

func (w *wireDecoder) priority() event.Priority {
	p := event.Priority(w.Text())
	if !p.Valid() {
		w.Fail()
	}
	return p
}

func (c *ClaimResult) hasJobs() bool {
	return slices.ContainsFunc(c.Runs, func(r Claimed) bool { return r.Job != event.Job{} })
}

func appendJobs(dst []byte, c *ClaimResult) []byte {
	for i := range c.Runs {
		dst = appendJob(dst, c.Runs[i].Job)
	}
	return dst
}

func (w *wireDecoder) jobs(c *ClaimResult) *ClaimResult {
	for i := range c.Runs {
		c.Runs[i].Job = w.job()
	}
	return c
}
