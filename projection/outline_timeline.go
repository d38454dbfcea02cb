package projection

import (
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// outlineFold computes when the events of a run were written: by which epochs, in which bursts, and for which messages.
// It contains no text, so it stays small for runs of any length. The web UI draws a run's timeline from it.
//
// ids makes message ids unique, as in the transcript. chunks assigns each *_CHUNK event to its message. A [moment] is the offset
// and the time of an event. Ids are JSON strings, and byID has them decoded (jsonbytes.KeyOf).
type outlineFold struct {
	ids        uniqueIDs
	chunks     agui.ChunkStreams
	epochs     []epochStart
	bursts     []burst
	resolution event.Time // the longest time that one burst may cover. It grows with the run
	messages   []*messageTiming
	byID       map[string]*messageTiming
	bytes      int // the estimated size of messages
}

// epochStart is the first event that an epoch wrote.
type epochStart struct {
	epoch event.Epoch
	first moment
	// waitsFor is a JSON string if the host has released the run to let it wait. Then the next epoch is no takeover.
	waitsFor string
	wait     moment
}

// burst is a sequence of events without a long pause between them. It ends where the next one begins.
type burst struct {
	first moment
	last  event.Time
}

// messageTiming is the time in which a text or reasoning message was written.
type messageTiming struct {
	id          string // JSON string
	role        chat.Role
	first, last moment
	withdrawn   bool // its END event has removed it from the transcript: see [event.WithdrawnKey]
}

// maxBursts limits the number of bursts. When a run has more, neighbours are joined until half of them remain.
const maxBursts = 1024

func newOutline() *outlineFold {
	o := &outlineFold{byID: make(map[string]*messageTiming)}
	o.ids.reset()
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
	// The event begins a burst of its own, which is joined with the one before it if the resolution allows that.
	o.bursts = append(o.bursts, burst{now, now.at})
	o.joinBursts(len(o.bursts) - 1)
	if len(o.bursts) > maxBursts {
		o.halveBursts()
	}
	var f agui.Event
	if !f.Parse(r.Raw) {
		return
	}
	if f.Type == event.TypeCustom {
		o.epochs[len(o.epochs)-1].recordWait(&f, now)
	}
	o.ids.apply(&f)
	// A chunk that belongs to no message is ignored.
	if chunk := o.chunks.Apply(&f); !chunk.Reject {
		o.applyMessageEvent(&f, chunk, now)
	}
}

// halveBursts doubles the resolution until at most half of [maxBursts] remain.
func (o *outlineFold) halveBursts() {
	for len(o.bursts) > maxBursts/2 {
		o.resolution = max(1, 2*o.resolution)
		o.joinBursts(1)
	}
}

// recordWait records a CUSTOM event with the name [event.WaitingEventName].
func (e *epochStart) recordWait(f *agui.Event, now moment) {
	if string(f.Key(agui.FieldName)) != event.WaitingEventName || !scan.IsObject(f.Get(agui.FieldValue)) {
		return
	}
	if reason := scan.Field(f.Get(agui.FieldValue), "for"); scan.IsString(reason) && len(reason) <= maxReasonBytes {
		e.waitsFor, e.wait = string(reason), now
	}
}

// maxReasonBytes keeps the outline small. Any host can write such an event.
const maxReasonBytes = 32

// joinBursts joins each burst, from index i on, with the one before it if both together are not longer than the resolution.
func (o *outlineFold) joinBursts(i int) {
	if i < 1 {
		return
	}
	kept := o.bursts[:i]
	for _, b := range o.bursts[i:] {
		if before := &kept[len(kept)-1]; b.last-before.first.at <= o.resolution {
			before.last = b.last
		} else {
			kept = append(kept, b)
		}
	}
	o.bursts = kept
}

// applyMessageEvent records an event of a text or reasoning message. chunk.stream is set if the event is a *_CHUNK.
func (o *outlineFold) applyMessageEvent(f *agui.Event, chunk agui.Expansion, now moment) {
	if chunk.Stream != nil {
		if chunk.Stream.Kind == agui.StreamText {
			// The role is a JSON string, so cut off its quotes.
			o.recordWrite(chunk.Stream.ID, chat.TextRole([]byte(chunk.Stream.Role[1:len(chunk.Stream.Role)-1])), chunk.Start, now)
		} else if chunk.Stream.Kind == agui.StreamReasoning {
			o.recordWrite(chunk.Stream.ID, chat.RoleReasoning, chunk.Start, now)
		}
		return
	}
	id := string(f.Get(agui.FieldMessageID))
	switch f.Type {
	case event.TypeTextMessageStart:
		r := chat.RoleAssistant
		if f.Has(agui.FieldRole) {
			r = chat.TextRole(f.Body(agui.FieldRole))
		}
		o.recordWrite(id, r, true, now)
	case event.TypeReasoningMessageStart:
		o.recordWrite(id, chat.RoleReasoning, true, now)
	// A CUSTOM event can bring user messages that the run has taken from its inbox.
	case event.TypeCustom:
		o.recordInboxMessages(takenMessages(f), now)
	case event.TypeTextMessageContent, event.TypeTextMessageEnd, event.TypeReasoningMessageContent, event.TypeReasoningMessageEnd:
		o.recordWrite(id, chat.RoleNone, false, now)
		if w := o.byID[jsonbytes.KeyOf(id)]; w != nil && f.Withdraws() {
			w.withdrawn = true
			delete(o.byID, jsonbytes.KeyOf(id)) // a later start begins another message
		}
	}
}

// recordInboxMessages records the messages from an inbox. Some of them have no text events.
func (o *outlineFold) recordInboxMessages(messages []byte, now moment) {
	list := scan.Elements(messages)
	for m, ok := list.Next(); ok; m, ok = list.Next() {
		if scan.IsObject(m) && scan.IsString(scan.Field(m, "id")) && string(scan.Field(m, "role")) == `"user"` {
			o.recordWrite(string(scan.Field(m, "id")), chat.RoleUser, true, now)
		}
	}
}

// recordWrite records that an event has written to a message. Only an event with start can begin a new message.
func (o *outlineFold) recordWrite(id string, r chat.Role, start bool, now moment) {
	w := o.byID[jsonbytes.KeyOf(id)]
	if w == nil {
		if !start {
			return
		}
		w = &messageTiming{id: id, role: r, first: now}
		o.byID[jsonbytes.KeyOf(id)] = w
		o.messages = append(o.messages, w)
		o.bytes += 2*chat.Overhead + len(id)
	}
	w.last = now
}

// AppendJSON appends an object with the epochs, the activity and the messages.
func (o *outlineFold) AppendJSON(dst []byte) []byte {
	dst = append(dst, `{"epochs":[`...)
	for i, e := range o.epochs {
		dst = append(appendSeparator(dst, i), `{"epoch":`...)
		dst = strconv.AppendUint(dst, uint64(e.epoch), 10)
		dst = appendMoment(dst, "started", &e.first)
		if e.waitsFor != "" {
			dst = appendMoment(jsonbytes.AppendField(dst, "waitsFor", e.waitsFor), "wait", &e.wait)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, `],"activity":[`...)
	for i, b := range o.bursts {
		dst = appendMoment(append(appendSeparator(dst, i), '{'), "started", &b.first)
		dst = append(strconv.AppendInt(jsonbytes.AppendFieldName(dst, "lastAt"), int64(b.last), 10), '}')
	}
	dst = append(dst, `],"messages":[`...)
	for i, w := range o.messages {
		dst = jsonbytes.AppendField(append(appendSeparator(dst, i), '{'), "messageId", jsonbytes.OrEmpty(w.id))
		// chat.RoleNames ends at chat.RoleActivity, so min keeps the index in range.
		dst = jsonbytes.AppendField(dst, "role", `"`+chat.RoleNames[min(w.role, chat.RoleActivity)]+`"`)
		dst = appendMoment(appendMoment(dst, "started", &w.first), "last", &w.last)
		if w.withdrawn {
			dst = jsonbytes.AppendField(dst, "withdrawn", "true")
		}
		dst = append(dst, '}')
	}
	return append(dst, "]}"...)
}

// appendSeparator appends the comma before element i of an array.
func appendSeparator(dst []byte, i int) []byte {
	if i > 0 {
		return append(dst, ',')
	}
	return dst
}

// Size estimates the serialised size in bytes.
func (o *outlineFold) Size() int {
	return o.bytes + chat.Overhead*(len(o.epochs)+len(o.bursts)) + chat.Overhead
}
