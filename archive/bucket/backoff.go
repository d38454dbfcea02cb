package bucket

import (
	"errors"
	"time"
)

// refusal is a refusal for which callers need no error of their own.
type refusal struct{ error }

// Refused reports whether err is an answer that the store repeats until an operator changes something.
func Refused(err error) bool {
	_, refused := errors.AsType[refusal](err)
	return refused || errors.Is(err, ErrDenied) || errors.Is(err, ErrLocked) || errors.Is(err, ErrNoBucket) && !errors.Is(err, ErrNoDirectory)
}

// Backoff gives the pauses between attempts that fail. Each request costs money, so a failure that lasts is repeated rarely.
//
// The pause doubles with each failure. After a refusal it doubles up to Most. Other failures usually end by themselves: their
// pause stays at 8 times First, or at an eighth of the time since the first failure if that is more.
type Backoff struct {
	// First and Most are the shortest and the longest pause.
	First, Most time.Duration

	last  time.Duration
	since time.Time // of the first failure
}

// After returns when to try again after an attempt with the result err. It returns zero after a success.
func (b *Backoff) After(err error) time.Time {
	now := time.Now()
	if err == nil {
		b.last = 0
		return time.Time{}
	}
	if !b.Failing() {
		b.since = now
	}
	b.last = min(max(2*b.last, b.First), b.Most)
	if !Refused(err) {
		b.last = min(b.last, max(8*b.First, now.Sub(b.since)/8))
	}
	return now.Add(b.last)
}

// Failing reports whether the last attempt has failed.
func (b *Backoff) Failing() bool { return b.last > 0 }
