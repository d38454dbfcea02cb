package steps

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// Step is one attempt at a step. Any goroutine may call its methods. They have no effect after the step's function has
// returned or timed out. If one of them gets something that cannot be stored, the step fails when its function returns.
type Step struct {
	// Key is different for each step, and the same in each attempt. Use it as an idempotency key. It can also outlast the run:
	// if a run acts on a person's decision and fails, and a later run gets the same decision, the step has the same Key there.
	Key string
	// Attempt counts the attempts of all hosts, from 1. After a crash, a number can come again, unless the step has [NoRepeat].
	Attempt int

	ids        messageIDs
	live       *liveMessages
	recordCall func(Usage)

	mu             sync.Mutex
	events         []event.Event // to be stored with the record
	fault          error         // the first thing that cannot be stored
	retry          Retry         // the rule for further attempts, if the step's function is from [WithRetry]
	retrySucceeded bool          // the function that WithRetry wraps has succeeded, so an error is from code around it
}

// Text streams a part of the step's assistant message to the readers. It waits only if much text has not been sent
// yet. If the step fails or is cut off, the message is withdrawn: it leaves the transcript.
func (s *Step) Text(delta string) { s.live.write(span{textSpan, s.ids.assistant()}, delta) }

// Progress stores a CUSTOM event at once, in order with the step's text. It stays if the step fails or is cut off. An
// event that is too large or too deep for the cluster is dropped.
func (s *Step) Progress(name string, value any) {
	raw, err := rawjson.Marshal(fields{"type": "CUSTOM", "name": name, "value": value})
	if err != nil {
		s.add(fmt.Errorf("the value of the progress %s: %w", name, err))
		return
	}
	if e, err := event.ParseEvent(raw); err == nil {
		s.live.report(e)
	}
}

// ToolCall adds a tool call to the step's assistant message. It is stored with the step's result, or never. arguments
// is JSON text in a string or a []byte, or any other value that is then encoded as JSON.
func (s *Step) ToolCall(id, name string, arguments any) {
	var text string
	switch a := arguments.(type) {
	case nil:
	case string:
		text = a
	case []byte:
		text = string(a)
	default:
		raw, err := rawjson.Marshal(a)
		if err != nil {
			s.add(fmt.Errorf("the arguments of the call %s: %w", id, err))
			return
		}
		text = string(raw)
	}
	call := span{callSpan, id}
	start := call.event("START", fields{"toolCallName": name, "parentMessageId": s.ids.assistant()})
	start.Header = event.Header{Type: event.TypeToolCallStart, ID: id} // for recordCalls
	s.add(nil, start, call.event("ARGS", fields{"delta": cmp.Or(text, "{}")}), call.end())
}

// Emit adds AG-UI events, such as a STATE_DELTA. They are stored with the step's result, or never.
func (s *Step) Emit(events ...event.Event) {
	for _, e := range events {
		e, err := event.ParseEvent(bytes.Clone(e.Raw))
		switch {
		case errors.Is(err, event.ErrTooLarge):
			err = fmt.Errorf("%s: %w", event.CodeTooLarge, err)
		case err != nil:
			err = fmt.Errorf("%s: %w", event.CodeInvalidEvent, err)
		case event.IsStepRecord(e.Raw):
			err = errors.New("a step cannot emit a step record")
		}
		s.add(err, e)
	}
}

// add keeps events for the step's record. A fault that is not nil makes the step fail when its function returns. After the
// first fault, add ignores all calls.
func (s *Step) add(fault error, events ...event.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fault == nil {
		s.fault, s.events = fault, append(s.events, events...)
	}
}

// close waits until the live text is stored. It returns the messages that are open in the log, the events for the
// record, and the reason why the step cannot succeed.
func (s *Step) close() (messages []span, events []event.Event, fault error) {
	messages, err := s.live.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	return messages, s.events, cmp.Or(err, s.fault)
}
