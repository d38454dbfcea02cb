package command

import "github.com/runlog/runlog/event"

// This file has the types of plain streams: logs of the Durable Streams protocol that are not runs, and can have any content.

// JSONContentType is the media type of streams that contain JSON values. Each value is one message.
const JSONContentType = "application/json"

// Generation identifies one of the streams that had the same name. It is opaque and never used twice in one [event.Era]. A
// stream's ETags contain both.
type Generation string

// Stream is a plain stream as readers see it.
//
// Invariant: offsets below Tail can be read as long as this generation exists.
type Stream struct {
	Name       event.StreamName
	Generation Generation
	// ContentType is the media type in lower case, without parameters.
	ContentType string
	Tail        event.Offset
	Closed      bool
	// TTLSeconds is how long the stream is kept after it was last read or written. If it is nil, there is no such
	// limit.
	TTLSeconds *int64
	// ExpiresAt is when the stream ends in any case. If it is nil, there is no such limit.
	ExpiresAt *event.Time
	// IdleMs is the time since the stream was last used. It is set for streams with a TTL.
	IdleMs int64
	// Fork says where the stream branched off. It is nil if the stream is not a fork.
	Fork *Fork
	// Gone says that the stream was deleted while forks still read its messages.
	Gone bool
	// LastSeq is the largest accepted value of the header Stream-Seq, by which writers order their appends. It is empty if none
	// was sent.
	LastSeq string
}

// Fork says where a stream branched off from another log. The messages below At are those of the source.
type Fork struct {
	// Source is the name of the stream, or the id of the run if OfRun is set.
	Source event.StreamName
	OfRun  bool
	// Generation is the source's generation. In a command, it is the generation that the gateway has read to compute At, and to
	// copy the beginning of a message in which the fork starts. It is empty if the state machine computes At.
	Generation Generation
	// At is the offset of the fork's first own message. If it is nil in a command, this is the source's tail.
	At *event.Offset
	// Requested and Sub are the position as the request has named it. Requested is the header Stream-Fork-Offset. Sub is
	// Stream-Fork-Sub-Offset: a number of further messages in a JSON stream, and of further bytes in any other. A repeated request
	// must have the same values.
	Requested *event.Offset
	Sub       uint64
}

// StreamPage is the result of one read of a stream: consecutive messages, and the stream's tail at that time. A message
// is an [event.Record] without an epoch.
type StreamPage struct {
	Messages   []event.Record
	Tail       event.Offset
	Closed     bool
	Generation Generation
	// Next is where the next read begins, if the page skips messages, as a filtered read of the change feed does. If it is 0, the
	// next read begins after the last message.
	Next event.Offset
}

// After returns where the next read begins after a read from an offset.
func (p *StreamPage) After(from event.Offset) event.Offset {
	if p.Next > 0 {
		return p.Next
	}
	return from + event.Offset(len(p.Messages))
}

// StreamResult is the result of a command about a stream.
type StreamResult struct {
	Stream Stream
	// Duplicate says that the producer's request was already accepted before.
	Duplicate bool
	// ProducerEpoch and ProducerSeq are the producer's current state: its epoch, and the highest sequence number
	// accepted in this epoch. They are set if the command named a producer.
	ProducerEpoch uint64
	ProducerSeq   uint64
}
