package steps

import (
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
)

// maxDeltaBytes limits the text of one event, and the text that waits for an append. With all its JSON escapes, an
// append then stays below 1 MiB, which reverse proxies accept.
const maxDeltaBytes = 64 << 10

// maxDeltas limits the deltas that wait for an append.
const maxDeltas = event.MaxBatchEvents / 2

// liveMessages streams the messages and the progress of one attempt of a step. A [span] identifies each message. Text that arrives
// during an append shares the next one. One goroutine at a time (send) appends the queue, which is the field waiting. Writers
// block while the queue is full.
type liveMessages struct {
	writer *runWriter
	muted  bool // drop the messages, and stream only progress. It is set for the steps that summarize a long chat

	mu      sync.Mutex
	changed sync.Cond // signalled when waiting is taken, and when sending becomes false
	waiting []delta
	bytes   int             // of the text and the events in waiting
	partial map[span]string // the first bytes of a character whose other bytes have not come yet
	sending bool            // a goroutine runs send
	closed  bool
	started []span // the messages whose START is stored
	err     error  // of an append. Later text is dropped
	first   func() // a crash test's hook; see afterFirst
}

// delta is a part of a message, or a progress event.
type delta struct {
	message  span
	text     []byte
	metadata fields // of the START, if this delta begins its message
	progress *event.Event
}

func newLiveMessages(w *runWriter) *liveMessages {
	l := &liveMessages{writer: w}
	l.changed.L = &l.mu
	return l
}

// write adds text to a message. It waits while too much text is unsent.
func (l *liveMessages) write(message span, text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	text = l.partial[message] + text
	delete(l.partial, message)
	for text != "" && !l.muted && !l.closed && l.err == nil {
		if l.isFull() {
			l.changed.Wait()
			continue
		}
		n := wholeCharacters(text[:min(len(text), maxDeltaBytes)])
		if n == 0 {
			// The rest of the text is an incomplete UTF-8 character. Keep it for the next write.
			if l.partial == nil {
				l.partial = map[span]string{}
			}
			l.partial[message] = text
			return
		}
		l.add(message, text[:n])
		text = text[n:]
	}
	if l.first != nil && l.sending {
		l.callFirst()
	}
}

// begin queues the START of a message, so that the message has its position in the transcript even if it never gets text.
func (l *liveMessages) begin(message span, metadata fields) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.sending && l.isFull() {
		l.changed.Wait()
	}
	if !l.muted && !l.closed && l.err == nil {
		l.waiting = append(l.waiting, delta{message: message, metadata: metadata})
		l.wake()
	}
}

// report streams a valid progress event. A large one waits until the queue is empty, and has an append of its own. If that
// append is rejected, only this event is dropped.
func (l *liveMessages) report(e event.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	large := len(e.Raw) > maxDeltaBytes
	for l.sending && (large || l.isFull()) {
		l.changed.Wait()
	}
	switch {
	case l.closed || l.err != nil:
	case large:
		if err := l.writer.append(e); !isRejected(err) {
			l.err = err
		}
	default:
		l.waiting = append(l.waiting, delta{progress: &e})
		l.bytes += len(e.Raw)
		l.wake()
	}
}

func (l *liveMessages) isFull() bool { return l.bytes >= maxDeltaBytes || len(l.waiting) >= maxDeltas }

// afterFirst is for crash tests. It makes the first write of text wait until that text is stored, and then call f.
func (l *liveMessages) afterFirst(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = f
}

// callFirst removes the function of afterFirst, waits until the queue is stored, and calls the function. The caller holds the
// mutex.
func (l *liveMessages) callFirst() {
	first := l.first
	for l.first = nil; l.sending; {
		l.changed.Wait()
	}
	first()
}

// wholeCharacters returns the length of text without an incomplete character at its end.
func wholeCharacters(text string) int {
	for at := len(text) - 1; at >= 0 && at > len(text)-utf8.UTFMax; at-- {
		if utf8.RuneStart(text[at]) && !utf8.FullRuneInString(text[at:]) {
			return at
		}
	}
	return len(text)
}

// add makes text wait for the next append. The caller holds the mutex.
func (l *liveMessages) add(message span, text string) {
	if n := len(l.waiting); n == 0 || l.waiting[n-1].message != message {
		l.waiting = append(l.waiting, delta{message: message})
	}
	last := &l.waiting[len(l.waiting)-1]
	last.text = append(last.text, text...)
	l.bytes += len(text)
	l.wake()
}

// wake starts to send what waits. The caller holds the mutex.
func (l *liveMessages) wake() {
	if !l.sending {
		l.sending = true
		go l.send() // close waits for it
	}
}

// send appends until no text waits.
func (l *liveMessages) send() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.waiting) > 0 && l.err == nil {
		// Take the whole queue, and unlock during the append, so that writers can fill the next one.
		deltas, started := l.waiting, slices.Clone(l.started)
		l.waiting, l.bytes = nil, 0
		l.changed.Broadcast()
		l.mu.Unlock()
		var events []event.Event
		for _, d := range deltas {
			if d.progress != nil {
				events = append(events, *d.progress)
				continue
			}
			if !slices.Contains(started, d.message) {
				started, events = append(started, d.message), append(events, d.message.start(d.metadata))
			}
			if len(d.text) > 0 {
				events = append(events, d.message.event("CONTENT", fields{"delta": string(d.text)}))
			}
		}
		err := l.writer.append(events...)
		l.mu.Lock()
		if l.err = err; err == nil {
			l.started = started
		}
	}
	l.sending = false
	l.changed.Broadcast()
}

// close waits until all text is stored, and accepts no more. It returns the messages that are open in the log.
func (l *liveMessages) close() ([]span, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for l.sending {
		l.changed.Wait()
	}
	return l.started, l.err
}
