package alignment

import (
	"context"
	"math"

	"github.com/runlog/runlog/event/grammar"
)

// In a replay, a host sends a run's events again, and they are compared with the log. CUSTOM and RAW events are "live": either
// side may lack them. Their position is given only by the strict events around them, such as START and END, which must match:
//
//	log     START  x  y     END
//	replay  START     y  z  END
//
// y matches, and x is "skipped". z is "lacking", and is only counted, because nothing can be inserted into a log.

const (
	// maxLive limits the stored live events that are kept, because the replay may still send them.
	maxLive = 4096
	// The search for a live event reads at most this many records and bytes ahead.
	searchRecords = 1024
	searchBytes   = 256 << 10
)

// liveEvent is a stored live event that the replay has not sent yet.
type liveEvent struct {
	hash grammar.IDHash
	seq  uint64 // how many strict events come before it
}

// matchLive looks for a replayed live event in the log, up to the next strict event. VerdictHeld means that the log has it.
// a.ahead buffers the stored events that were read, and that the replay has not sent yet.
func (a *Aligner) matchLive(ctx context.Context, it *item) (Verdict, error) {
	ahead := &a.ahead
	hash := it.liveHash()
	if ahead.takeLive(hash) {
		a.matched++
		return VerdictHeld, nil
	}
	if len(a.ready) > 0 { // events wait to be appended, so the replay is beyond the log's end
		return a.append(it)
	}
	from, bytesBefore := ahead.next, ahead.bytes
	for len(ahead.strict) == 0 && ahead.next-from < searchRecords && ahead.bytes-bytesBefore < searchBytes {
		read, err := a.readNext(ctx, it)
		if err != nil {
			return 0, err
		}
		if atEnd := read == nil; atEnd {
			if ahead.caughtUp() {
				return a.append(it)
			}
			break // the log has text that the replay has not sent yet, so the event belongs before the end
		}
		if read.class == classLive && ahead.takeLive(hash) {
			a.matched++
			return VerdictHeld, nil
		}
	}
	a.lacking++
	return VerdictLacking, nil
}

// bufferLive keeps a stored live event for the replay. At the limit, the oldest one counts as skipped.
func (a *Aligner) bufferLive(it *item) {
	s := &a.ahead
	if len(s.live) == maxLive {
		s.live = s.live[1:]
		a.skipped++
	}
	s.live = append(s.live, liveEvent{it.liveHash(), s.seq})
}

// takeLive removes a live event from the buffer, if it is there before the next strict event. Strict events have a seq from 1 on.
func (s *readAhead) takeLive(hash grammar.IDHash) bool {
	for i, l := range s.live {
		if len(s.strict) > 0 && l.seq >= s.strict[0].seq {
			return false
		}
		if l.hash == hash {
			s.live = append(s.live[:i:i], s.live[i+1:]...)
			return true
		}
	}
	return false
}

// skipLiveBefore forgets the buffered live events before the strict event with that number: the replay has left them out.
func (a *Aligner) skipLiveBefore(seq uint64) {
	s := &a.ahead
	n := 0
	for n < len(s.live) && s.live[n].seq < seq {
		n++
	}
	a.skipped += n
	if s.live = s.live[n:]; len(s.live) == 0 {
		s.live = nil
	}
}

func (a *Aligner) skipAllLive() { a.skipLiveBefore(math.MaxUint64) }
