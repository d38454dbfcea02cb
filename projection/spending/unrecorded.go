package spending

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// A host does not wait until the record of a call is stored, and some hosts report a call only after its end. So a call can have
// been sent although the log has no usage for it. This file finds the signs of such calls.

// replyState says how far a model call has come of which the log has no usage yet.
type replyState uint8

const (
	noCall    replyState = iota
	requested            // a record has the instructions for the model
	replying             // a message of the assistant has begun
)

// signs has what the events of a run tell about calls without records. The zero value has seen no event.
type signs struct {
	epoch      event.Epoch
	isReleased bool // the host of epoch has given the run up, and has then stored all its records
	// mayRepeat says that a host has died, and that the next one has not finished a step yet. Hosts replay the same steps. So if this
	// one calls a model now, the dead one may have sent that call, too.
	mayRepeat bool
	reply     replyState
	hasReply  bool // the run has any message or call of the assistant
	// hasJustBegun says that the last record is the start of a text, and the only sign of a call.
	hasJustBegun bool
}

// changeHost notes that a new host has written its first record.
func (s *signs) changeHost(epoch event.Epoch) {
	// A host that has written nothing leaves only a hole in the epochs.
	hasDied := !s.isReleased || epoch > s.epoch+1
	if s.epoch == 0 {
		hasDied = epoch%event.EpochsPerCycle > 1
	}
	s.epoch, s.isReleased, s.mayRepeat, s.reply = epoch, false, s.mayRepeat || hasDied, noCall
}

// hasLostItsHost reports whether a terminal event is the cluster's verdict on a host that has died.
func (s *signs) hasLostItsHost(terminal []byte) bool {
	code := string(textOf(scan.Field(terminal, "code")))
	return s.epoch > 0 && !s.isReleased && (code == event.CodeHostLost || code == event.CodeTooManyTakeovers)
}

// addEvent reads an event that is neither a step record nor a terminal one.
func (s *signs) addEvent(typ event.Type, raw []byte) {
	s.hasJustBegun = typ == event.TypeTextMessageStart && s.reply == noCall
	switch typ {
	case event.TypeTextMessageStart, event.TypeTextMessageChunk:
		if s.reply != replying && isOfAssistant(raw) {
			s.reply, s.hasReply = replying, true
		}
	case event.TypeReasoningMessageStart, event.TypeReasoningMessageChunk:
		s.reply, s.hasReply = replying, true
	// A host with steps stores a tool call only when the model has finished, so it is no sign of an open reply.
	case event.TypeToolCallStart, event.TypeToolCallChunk:
		s.hasReply = true
	case event.TypeMessagesSnapshot:
		s.hasReply = s.hasReply || endsWithReply(scan.Field(raw, "messages"))
	case event.TypeCustom:
		s.isReleased = s.isReleased || string(textOf(scan.Field(raw, "name"))) == event.WaitingEventName
	}
}

// isOfAssistant reports whether a message, or the event that begins it, has the assistant's role, which is the default.
func isOfAssistant(object []byte) bool {
	role := textOf(scan.Field(object, "role"))
	return role == nil || string(role) == "assistant"
}

func isWithdrawal(typ event.Type, raw []byte) bool {
	return typ == event.TypeTextMessageEnd && string(scan.Field(scan.Field(raw, "metadata"), event.WithdrawnKey)) == "true"
}

func endsWithReply(messages []byte) bool {
	var last []byte
	list := scan.Elements(messages)
	for message, ok := list.Next(); ok; message, ok = list.Next() {
		last = message
	}
	return scan.IsObject(last) && isOfAssistant(last)
}

// isSuccess reports whether a terminal event says that the agent has returned or has asked for a decision.
func isSuccess(typ event.Type, terminal []byte) bool {
	outcome := scan.Field(terminal, "outcome")
	if scan.IsObject(outcome) {
		outcome = scan.Field(outcome, "type")
	}
	return typ == event.TypeRunFinished && string(textOf(outcome)) != "cancelled"
}
