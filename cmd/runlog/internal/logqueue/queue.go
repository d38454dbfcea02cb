package logqueue

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// maxBytes limits the lines that wait. Beyond it, the oldest are dropped, so the last lines of a process stay.
	maxBytes = 1 << 20
	// writeWait is how long Write waits until its line has reached the output. So a crash loses no line, unless the output is slow.
	writeWait = 20 * time.Millisecond
	// flushWait is how long a process that ends waits for the output.
	flushWait = 2 * time.Second
)

// Queue is a writer whose output may block. Its methods can be called from any goroutine.
type Queue struct {
	output io.Writer
	report func(to io.Writer, lines uint64)

	mu       sync.Mutex
	waiting  [][]byte
	bytes    int           // of waiting
	emptied  chan struct{} // closed when all is written. nil: nothing is being written
	blocked  bool          // a write has waited in vain, so none waits until all is written
	dropped  uint64
	reported uint64 // the part of dropped that the output knows
}

// New returns a queue that writes to output. After lines were dropped, it calls report, which writes a note about them.
func New(output io.Writer, report func(to io.Writer, lines uint64)) *Queue {
	return &Queue{output: output, report: report}
}

// Write queues p, and never fails.
func (q *Queue) Write(p []byte) (int, error) {
	if q.add(bytes.Clone(p)) {
		q.wait(writeWait)
	}
	return len(p), nil
}

// Flush waits until all is written, but only for a short time. A goroutine stays behind if the output is blocked.
func (q *Queue) Flush() { q.wait(flushWait) }

// Dropped returns how many lines were dropped.
func (q *Queue) Dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dropped
}

// add queues a text, and starts the goroutine that writes. It reports whether the output works.
func (q *Queue) add(text []byte) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.waiting) > 0 && q.bytes+len(text) > maxBytes {
		q.dropped += uint64(bytes.Count(q.pop(), []byte("\n")))
	}
	q.waiting = append(q.waiting, text)
	q.bytes += len(text)
	if q.emptied == nil {
		q.emptied = make(chan struct{})
		go q.drain()
	}
	return !q.blocked
}

// pop removes the oldest text. The caller holds mu.
func (q *Queue) pop() []byte {
	text := q.waiting[0]
	q.waiting[0] = nil
	q.waiting = q.waiting[1:]
	q.bytes -= len(text)
	return text
}

// drain writes until nothing waits.
func (q *Queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.waiting) > 0 {
		text, missing := q.pop(), q.dropped-q.reported
		q.reported = q.dropped
		q.mu.Unlock()
		if missing > 0 {
			q.report(q.output, missing)
		}
		_, _ = q.output.Write(text) // the error of a log cannot be reported anywhere
		q.mu.Lock()
	}
	close(q.emptied)
	q.emptied, q.blocked = nil, false
}

func (q *Queue) wait(limit time.Duration) {
	q.mu.Lock()
	emptied := q.emptied
	q.mu.Unlock()
	if emptied == nil {
		return
	}
	select {
	case <-emptied:
	case <-time.After(limit):
		q.mu.Lock()
		defer q.mu.Unlock()
		q.blocked = q.emptied != nil
	}
}
