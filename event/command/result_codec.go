package command

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/internal/rawjson"
)

// The bits of a result's first byte. The parts follow in the order of their bits. Results are only sent inside a
// cluster, from the leader to the node that forwarded a command.
const (
	resultRefused = 1 << iota
	resultAppended
	resultDuplicate
	resultForgotten
	resultCancel
	resultCreated
	resultRun
	resultLock
)

// After the parts that the first byte names, one of these tags can follow, and then its content.
//
// The result of a claim has four layouts, and each extends the one before it. The encoder takes the shortest one that holds
// the result. The status of the caller is for deferred children, which run after their caller has ended.
const (
	resultStream         = 1
	resultSubscription   = 2
	resultClaimed        = 3
	resultMetadata       = 4
	resultOrigins        = 5 // resultClaimed, and then where each run comes from, from LevelRetries on
	resultCallerStatuses = 6 // resultOrigins, and then the status of each run's caller, from LevelEndings on
	resultJobs           = 7 // resultCallerStatuses, and then the job of each run, from LevelJobs on
)

// AppendResult appends the encoding of r to dst.
func AppendResult(dst []byte, r Result) []byte {
	var mask byte
	for _, f := range [...]struct {
		bit byte
		set bool
	}{
		{resultRefused, r.Refusal != nil}, {resultAppended, r.Appended != (Appended{})},
		{resultDuplicate, r.Appended.Duplicate}, {resultForgotten, r.Appended.Forgotten},
		{resultCancel, r.Appended.CancelRequested}, {resultCreated, r.Created}, {resultRun, r.Run != nil},
		{resultLock, r.LockEpoch != 0},
	} {
		if f.set {
			mask |= f.bit
		}
	}
	dst = append(dst, mask)
	dst = binary.AppendUvarint(dst, r.Index)
	if mask&resultRefused != 0 {
		dst = encoding.AppendBytes(dst, r.Refusal.Code())
		dst = encoding.AppendBytes(dst, mustJSON(r.Refusal))
	}
	if mask&resultAppended != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.Appended.FirstOffset))
		dst = binary.AppendUvarint(dst, uint64(r.Appended.Tail))
	}
	if mask&resultRun != 0 {
		dst = encoding.AppendBytes(dst, mustJSON(r.Run))
	}
	if mask&resultLock != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.LockEpoch))
	}
	switch {
	case r.Stream != nil:
		dst = appendStreamResult(append(dst, resultStream), r.Stream)
	case r.Subscription != nil:
		dst = encoding.AppendFlag(append(dst, resultSubscription), r.NextWake)
		dst = encoding.AppendBytes(dst, mustJSON(r.Subscription))
	case r.Metadata != "":
		dst = encoding.AppendBytes(append(dst, resultMetadata), r.Metadata)
	case r.Claim != nil && r.Claim.hasJobs():
		dst = appendJobs(appendCallerStatuses(appendOrigins(appendClaimed(append(dst, resultJobs), r.Claim), r.Claim), r.Claim), r.Claim)
	case r.Claim != nil && r.Claim.hasCallerStatus():
		dst = appendCallerStatuses(appendOrigins(appendClaimed(append(dst, resultCallerStatuses), r.Claim), r.Claim), r.Claim)
	case r.Claim != nil && r.Claim.hasOrigins():
		dst = appendOrigins(appendClaimed(append(dst, resultOrigins), r.Claim), r.Claim)
	case r.Claim != nil:
		dst = appendClaimed(append(dst, resultClaimed), r.Claim)
	}
	return dst
}

// DecodeResult decodes what [AppendResult] wrote.
func DecodeResult(b []byte) (Result, error) {
	w := wireDecoder{encoding.Read(b)}
	mask := w.Byte()
	r := Result{Index: w.Uvarint(), Created: mask&resultCreated != 0}
	if mask&resultRefused != 0 {
		code, fields := w.Text(), w.Bytes()
		if w.Err() == nil {
			var err error
			if r.Refusal, err = event.DecodeRefusal(code, fields); err != nil {
				return Result{}, err
			}
		}
	}
	if mask&resultAppended != 0 {
		r.Appended = Appended{
			FirstOffset: event.Offset(w.Uvarint()), Tail: event.Offset(w.Uvarint()),
			Duplicate: mask&resultDuplicate != 0, Forgotten: mask&resultForgotten != 0,
			CancelRequested: mask&resultCancel != 0,
		}
	}
	if mask&resultRun != 0 {
		r.Run = new(event.Run)
		if raw := w.Bytes(); w.Err() == nil {
			if err := json.Unmarshal(raw, r.Run); err != nil {
				return Result{}, fmt.Errorf("result's run: %w", err)
			}
		}
	}
	if mask&resultLock != 0 {
		r.LockEpoch = event.Epoch(w.Uvarint())
	}
	if len(w.Rest()) > 0 {
		switch w.Byte() {
		case resultStream:
			r.Stream = w.streamResult()
		case resultSubscription:
			r.NextWake = w.Byte() != 0
			r.Subscription = new(Subscription)
			if raw := w.Bytes(); w.Err() == nil {
				if err := json.Unmarshal(raw, r.Subscription); err != nil {
					return Result{}, fmt.Errorf("result's subscription: %w", err)
				}
			}
		case resultMetadata:
			r.Metadata = w.Text()
		case resultJobs:
			r.Claim = w.jobs(w.callerStatuses(w.origins(w.claimed())))
		case resultCallerStatuses:
			r.Claim = w.callerStatuses(w.origins(w.claimed()))
		case resultOrigins:
			r.Claim = w.origins(w.claimed())
		case resultClaimed:
			r.Claim = w.claimed()
		default:
			w.Fail()
		}
	}
	return r, w.done("result")
}

// mustJSON encodes a value of this package, which cannot fail.
func mustJSON(v any) []byte {
	b, err := rawjson.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("event: encode %T: %v", v, err))
	}
	return b
}
