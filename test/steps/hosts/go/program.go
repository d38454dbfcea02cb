package main

import (
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// instruction has the fields of all instructions of ../../program.js.
type instruction struct {
	Op, Label, Name string
	Uncaught        bool
	Inner, Catch    []instruction
	Branches        [][]instruction

	// Of steps and tools.
	Once, Fails, Panics, Deaf, JSON, Speaks, Thinks, Asks bool
	Calls                                                 []string
	Progress                                              []int
	Code, Needs, Expects                                  string
	Tokens, Bytes                                         int
	TimeoutMs, RetryAfterMs, ExpiresMs                    milliseconds
	Retry                                                 *retry

	// Of waits.
	Ms, WaitMs   milliseconds
	Until        int64
	Input, Value json.RawMessage
	Agent        event.AgentName
	Limit        *event.Limit
	On           []event.Status

	Eager, Cancels, Rethrows, Wraps bool
	Public                          string
}

type milliseconds int64

func (ms milliseconds) duration() time.Duration { return time.Duration(ms) * time.Millisecond }

type retry struct {
	Attempts int
	DelayMs  milliseconds
	Unless   string
}

func (r retry) option() steps.Retry {
	option := steps.Retry{Attempts: r.Attempts, Delay: r.DelayMs.duration()}
	if r.Unless == "" {
		return option
	}
	return option.When(func(err error) bool {
		if refused, ok := errors.AsType[refusal](err); ok {
			return refused.Code != r.Unless
		}
		return r.Unless != "step_timeout" || !errors.Is(err, steps.ErrTimeout)
	})
}

func (it instruction) options() (options []steps.Option) {
	if it.Once {
		options = append(options, steps.NoRepeat)
	}
	if it.TimeoutMs != 0 {
		options = append(options, steps.WithTimeout(it.TimeoutMs.duration()))
	}
	return options
}

func (it instruction) child() steps.Child {
	return steps.Child{Input: it.Input, Agent: it.Agent, Limit: it.Limit, Timeout: it.TimeoutMs.duration()}
}

// value returns the large text that the instruction asks for, or else usual.
func (it instruction) value(usual any) any {
	if it.Bytes > 0 {
		return strings.Repeat("x", it.Bytes)
	}
	return usual
}

// fail returns the error of a step's function, unless the step panics.
func (it instruction) fail(word string) error {
	switch {
	case it.Panics:
		panic(word)
	case it.Public != "":
		return &steps.PublicError{Code: it.Public, Message: word}
	case it.Code != "":
		return refusal{word, it.Code, 402}
	}
	return failure{word, it.RetryAfterMs.duration()}
}

// failure is the usual error of a step's function.
type failure struct {
	word  string
	after time.Duration
}

func (f failure) Error() string             { return "Error: " + f.word } // as the other packages write it
func (f failure) RetryAfter() time.Duration { return f.after }

// refusal is an error with a code and a status. It wraps errRefused.
type refusal struct {
	word       string
	Code       string
	StatusCode int
}

var errRefused = errors.New("refused")

func (r refusal) Error() string { return r.word }
func (r refusal) Unwrap() error { return errRefused }
