package command

import "github.com/runlog/runlog/event"

// This file has the commands about plain streams of the Durable Streams protocol. A plain stream is a named log of arbitrary
// messages that is no run. A name can be used again after a deletion, and a [Generation] tells these streams apart.

// CreateStream creates a stream. If a stream with the same name and configuration exists, the result is that stream.
// *CreateStream implements Command. Result.Created reports whether the stream is new.
type CreateStream struct {
	Name event.StreamName
	// ContentType is the media type in lower case, without parameters. If it is empty, a fork gets the type of its
	// source, and other streams get application/octet-stream.
	ContentType string
	TTLSeconds  *int64
	ExpiresAt   *event.Time
	Closed      bool
	// Fork makes the stream a branch of another log. If it is nil, the stream has no source.
	Fork *Fork
	// Messages are the first own messages of a new stream. In a fork, they follow the messages of the source.
	Messages [][]byte
	// Key identifies a repeated request: [HashKey], or zero. A repeated request gets the result of the first one.
	// Another request finds that the stream already exists.
	Key event.IdempotencyKey
}

// AppendStream appends messages to a stream, closes it, or does both in one step. *AppendStream implements Command.
type AppendStream struct {
	Name event.StreamName
	// ContentType must be that of the stream. If it is empty and there are no messages, it is not checked.
	ContentType string
	Messages    [][]byte
	Close       bool
	// Seq is the request's Stream-Seq. It must grow with each append, compared byte by byte. Empty means none.
	Seq      string
	Producer *event.Producer // makes it safe to repeat the request. nil: the request named no producer
}

// DeleteStream deletes a stream. While forks read its messages, they are kept and its name stays used.
type DeleteStream struct{ Name event.StreamName }

// TouchStream says that a stream with a TTL was read. The TTL counts from the last use, so it begins again.
type TouchStream struct {
	Name       event.StreamName
	Generation Generation
}

// ExpireStream is the leader's verdict that a stream's TTL or end time is over. Apply checks this with the clocks of
// the log, and refuses the command (StaleVerdict) if it is not true.
type ExpireStream struct {
	Name       event.StreamName
	Generation Generation
}

// Kind returns the command's number.
func (*CreateStream) Kind() Kind { return KindCreateStream }

// Kind returns the command's number.
func (*AppendStream) Kind() Kind { return KindAppendStream }

// Kind returns the command's number.
func (DeleteStream) Kind() Kind { return KindDeleteStream }

// Kind returns the command's number.
func (TouchStream) Kind() Kind { return KindTouchStream }

// Kind returns the command's number.
func (ExpireStream) Kind() Kind { return KindExpireStream }
