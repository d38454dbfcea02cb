package bucket

import (
	"errors"
	"time"
)

// permanentError marks an error that a retry does not cure. It is for the causes that have no exported error like ErrDenied.
type permanentError struct{ error }

// Refused reports whether the store has rejected a request, and will do so until an operator changes something.
// A missing S3 bucket counts as a rejection. A store in a local directory that is missing (ErrNoDirectory, which wraps
// ErrNoBucket) does not, so it is tried again sooner.
func Refused(err error) bool {
	_, permanent := errors.AsType[permanentError](err)
	return permanent || errors.Is(err, ErrDenied) || errors.Is(err, ErrLocked) || errors.Is(err, ErrNoBucket) && !errors.Is(err, ErrNoDirectory)
}

// Backoff gives the pauses between attempts that fail. Each request costs money, so a failure that lasts is repeated rarely.
//
// The pause doubles with each failure. After a rejection it doubles up to Most. Other failures usually end by themselves, so
// their pause also stops growing at 8 times First, or at an eighth of the time since the first failure if that is more. With a
// First of 1 s, that is 8 s in the first minute, and 75 s after ten minutes.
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
