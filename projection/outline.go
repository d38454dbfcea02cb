package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// outlineFold computes when the events of a run were written: by which epochs, in which bursts, and for which messages.
// It contains no text, so it stays small for runs of any length. A page draws a run's timeline from it.
type outlineFold struct {
	names    naming
	lanes    lanes
	epochs   []epochStart
	bursts   []burst
	grain    event.Time // events that are at most this far apart can be in the same burst
	messages []*writing
	byID     map[string]*writing
	bytes    int
}

// epochStart is the first event that an epoch wrote.
type epochStart struct {
	epoch event.Epoch
	first moment
	// waitsFor is a JSON string if the host has released the run to let it wait. Then the next epoch is no takeover.
	waitsFor string
	wait     moment
}

// burst is a number of events between which there was no long pause. It ends where the next one begins.
type burst struct {
	first moment
	last  event.Time
}

// writing is the time in which a text or reasoning message was written.
type writing struct {
	id          string // JSON string
	role        role
	first, last moment
	withdrawn   bool // by its last event
}

// maxBursts limits the number of bursts. When a run has more, neighbours are joined until half of them remain.
const maxBursts = 1024

func newOutline() *outlineFold {
	o := &outlineFold{byID: make(map[string]*writing)}
	o.names.reset()
	return o
}

// Apply processes one record.
func (o *outlineFold) Apply(r event.Record) {
	now := moment{r.Offset, r.Time}
	if n := len(o.bursts); n > 0 {
		now.at = max(now.at, o.bursts[n-1].last) // the clocks of two leaders can differ
	}
	if n := len(o.epochs); n == 0 || o.epochs[n-1].epoch != r.Epoch {
		o.epochs = append(o.epochs, epochStart{epoch: r.Epoch, first: now})
	}
	o.bursts = append(o.bursts, burst{now, now.at})
	o.join(len(o.bursts) - 1)
	for len(o.bursts) > maxBursts {
		for o.grain = max(1, 2*o.grain); ; o.grain *= 2 {
			if o.join(1); len(o.bursts) <= maxBursts/2 {
				break
			}
		}
	}
	var f fields
	if !f.parse(r.Raw) {
		return
	}
	if f.typ == event.TypeCustom {
		o.epochs[len(o.epochs)-1].noteWait(&f, now)
	}
	o.names.take(&f)
	if s := o.lanes.take(&f); !s.reject {
		o.message(&f, s, now)
	}
}

// noteWait records a CUSTOM event with the name [event.WaitingEventName].
func (e *epochStart) noteWait(f *fields, now moment) {
	if string(f.key(fName)) != event.WaitingEventName || !scan.IsObject(f.get(fValue)) {
		return
	}
	if reason := scan.Member(f.get(fValue), "for"); scan.IsString(reason) && len(reason) <= maxReasonBytes {
		e.waitsFor, e.wait = string(reason), now
	}
}

// maxReasonBytes keeps the outline small. Any host can write such an event.
const maxReasonBytes = 32

// join joins each burst, from number i on, with the one before it if both together are not longer than the grain.
func (o *outlineFold) join(i int) {
	if i < 1 {
		return
	}
	kept := o.bursts[:i]
	for _, b := range o.bursts[i:] {
		if before := &kept[len(kept)-1]; b.last-before.first.at <= o.grain {
			before.last = b.last
		} else {
			kept = append(kept, b)
		}
	}
	o.bursts = kept
}

// message records an event of a text or reasoning message.
func (o *outlineFold) message(f *fields, s step, now moment) {
	if s.lane != nil {
		if s.lane.kind == streamText {
			o.write(s.lane.id, textRole([]byte(s.lane.role[1:len(s.lane.role)-1])), s.start, now)
		} else if s.lane.kind == streamReasoning {
			o.write(s.lane.id, roleReasoning, s.start, now)
		}
		return
	}
	id := string(f.get(fMessageID))
	switch f.typ {
	case event.TypeTextMessageStart:
		r := roleAssistant
		if f.has(fRole) {
			r = textRole(f.body(fRole))
		}
		o.write(id, r, true, now)
	case event.TypeReasoningMessageStart:
		o.write(id, roleReasoning, true, now)
	case event.TypeCustom:
		o.taken(f.takenMessages(), now)
	case event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		o.write(id, roleNone, false, now)
		if w := o.byID[keyOf(id)]; w != nil && f.withdraws() {
			w.withdrawn = true
			delete(o.byID, keyOf(id)) // a later start begins another message
		}
	}
}

// taken records the messages from an inbox. Some of them have no text events.
func (o *outlineFold) taken(messages []byte, now moment) {
	list := scan.Elements(messages)
	for m, ok := list.Next(); ok; m, ok = list.Next() {
		if scan.IsObject(m) && scan.IsString(scan.Member(m, "id")) && string(scan.Member(m, "role")) == `"user"` {
			o.write(string(scan.Member(m, "id")), roleUser, true, now)
		}
	}
}

func (o *outlineFold) write(id string, r role, start bool, now moment) {
	w := o.byID[keyOf(id)]
	if w == nil {
		if !start {
			return
		}
		w = &writing{id: id, role: r, first: now}
		o.byID[keyOf(id)] = w
		o.messages = append(o.messages, w)
		o.bytes += 2*overhead + len(id)
	}
	w.last = now
}

// AppendJSON appends an object with the epochs, the activity and the messages.
func (o *outlineFold) AppendJSON(dst []byte) []byte {
	dst = append(dst, `{"epochs":[`...)
	for i, e := range o.epochs {
		dst = append(opened(dst, i), `{"epoch":`...)
		dst = strconv.AppendUint(dst, uint64(e.epoch), 10)
		if dst = appendMoment(dst, "started", &e.first); e.waitsFor != "" {
			dst = appendMoment(appendMember(dst, "waitsFor", e.waitsFor), "wait", &e.wait)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, `],"activity":[`...)
	for i, b := range o.bursts {
		dst = appendMoment(append(opened(dst, i), '{'), "started", &b.first)
		dst = append(strconv.AppendInt(appendName(dst, "lastAt"), int64(b.last), 10), '}')
	}
	dst = append(dst, `],"messages":[`...)
	for i, w := range o.messages {
		dst = appendMember(append(opened(dst, i), '{'), "messageId", orEmpty(w.id))
		dst = appendMember(dst, "role", `"`+roleNames[min(w.role, roleActivity)]+`"`)
		dst = appendMoment(appendMoment(dst, "started", &w.first), "last", &w.last)
		if w.withdrawn {
			dst = appendMember(dst, "withdrawn", "true")
		}
		dst = append(dst, '}')
	}
	return append(dst, "]}"...)
}

// opened appends the comma before element i of an array.
func opened(dst []byte, i int) []byte {
	if i > 0 {
		return append(dst, ',')
	}
	return dst
}

// Size estimates the serialised size in bytes.
func (o *outlineFold) Size() int {
	return o.bytes + overhead*(len(o.epochs)+len(o.bursts)) + overhead
}
