package steps

import (
	"cmp"

	"github.com/tidwall/gjson"
)

// PublicError is an error for the readers of a run. If it ends the agent, RUN_ERROR has its Message and its Code. Readers
// get only "The agent failed." for any other error of the program. If a [Tool] fails with it, its Message is the result.
//
// It also counts if another error wraps it, or if a step or a child has failed with it and the agent returns that [Error].
// The outermost one wins.
type PublicError struct {
	// Code is for programs, such as "chat_too_long". The default is "agent_failed".
	Code string
	// Message is for the user.
	Message string
	// Err is the optional cause. Only the writers of the run get it.
	Err error
}

// Error returns e.Message.
func (e *PublicError) Error() string { return e.Message }

// Unwrap returns e.Err.
func (e *PublicError) Unwrap() error { return e.Err }

// publicText is the stored form of a [PublicError].
type publicText struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// publicField is the JSON field that has the [publicText] in the stored form of an error, which is a [cause].
const publicField = "public"

// publicIn returns the first public error in tree, or nil. tree has an error and all that it wraps, the outermost first.
func publicIn(tree []error) *publicText {
	for _, err := range tree {
		switch e := err.(type) {
		case *PublicError:
			return &publicText{clipped(cmp.Or(e.Code, agentFailedCode)), clipped(cmp.Or(e.Message, agentFailedMessage))}
		case *Error:
			// A failed step or child has the public error of its function in its stored cause.
			if stored := gjson.Get(e.stored, publicField); stored.IsObject() {
				return &publicText{stored.Get("code").Str, stored.Get("message").Str}
			}
		}
	}
	return nil
}
