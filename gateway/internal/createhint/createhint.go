package createhint

import (
	"errors"

	"github.com/runlog/runlog/event"
)

// CreateRun says how the writer of an append creates its run.
const CreateRun = "begin the first append with RUN_STARTED, or send POST /v1/runs"

// HowToCreate adds advice to the error of an append whose run or stream does not exist. It returns other errors as they are.
func HowToCreate(err error, advice string) error {
	refusal, ok := errors.AsType[event.Refusal](err)
	if !ok || refusal.Code() != event.CodeRunNotFound && refusal.Code() != event.CodeStreamNotFound {
		return err
	}
	return &notFoundWithAdvice{err, refusal, advice}
}

// notFoundWithAdvice is the error of an append to a run or stream that does not exist.
type notFoundWithAdvice struct {
	cause   error
	refusal event.Refusal
	advice  string
}

func (e *notFoundWithAdvice) Error() string { return e.refusal.Error() + "; to create it, " + e.advice }

func (e *notFoundWithAdvice) Unwrap() error { return e.cause }

// Problem gives package response the code and the fields for the error response. They are those of the refusal.
func (e *notFoundWithAdvice) Problem() (code string, fields any) { return e.refusal.Code(), e.refusal }
