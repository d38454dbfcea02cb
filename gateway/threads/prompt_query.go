package threads

import (
	"math"
	"regexp"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/attachment"
	"github.com/runlog/runlog/gateway/internal/summary"
	"github.com/runlog/runlog/projection/export"
	"github.com/runlog/runlog/projection/prompt"
)

// promptQuery has the parameters of a request for a prompt.
type promptQuery struct {
	thread      event.ThreadID
	head        event.RunID   // the run for which the prompt is made. Its branch is the conversation
	at          event.Offset  // the conversation ends before this offset of head. 1: after its input
	summary     summary.Query // whether a summary replaces the older messages
	format      export.Format
	maxChars    int
	model       string          // if set, the prompt has the original replies of this model
	resultsHead event.RunID     // the run whose branch has the later tool results. Empty: head
	resultsAt   *event.Offset   // if set, tool calls get the results that resultsHead has before this offset
	leftOut     map[string]bool // the attachments that a short text replaces, because a model has rejected them
	allFiles    bool            // false: only the kinds of files that OpenAI's Chat Completions takes
	toolErrors  bool            // whether the results of failed tools have the original errors
	mark        attachment.Mark // if set, this placeholder and a digest replace each attached file
	known       string          // a token that says which messages the reader has from an earlier response
	roster      func() *command.Roster
}

// attachmentPosition matches an element of ?leftOut, such as 0a1b2c3d.0: the beginning of the SHA-256 of a message's id, a
// dot, and the index of the part in that message.
var attachmentPosition = regexp.MustCompile(`^[0-9a-f]{8}\.\d+$`)

// promptQueryOf reads the parameters of a request, and reports invalid ones to r.q.
func promptQueryOf(r *threadRequest, roster func() *command.Roster) *promptQuery {
	q := &promptQuery{thread: r.id, roster: roster, leftOut: map[string]bool{}}
	q.head = r.head()
	q.model = r.q.Text("model")
	q.mark = attachment.MarkOf(r.q)
	q.format = export.Format(r.q.OneOf("format", "openai", "openai", "responses", "anthropic", "gemini"))
	// The default is the upper bound, which stands for no limit.
	q.maxChars = r.q.Count("maxChars", maxEnvelopeChars, prompt.MinEnvelopeChars, maxEnvelopeChars)
	q.resultsHead = event.RunID(r.q.ID("resultsHead"))
	q.resultsAt = (*event.Offset)(r.q.Number("resultsAt"))
	q.known = r.q.Text("known")
	q.at = event.Offset(r.q.Count("at", 1, 1, math.MaxInt))
	q.summary.Wanted = r.q.Flag("summarized", false)
	if q.head == "" {
		r.q.Fail("head", "is required")
	}
	if q.resultsHead != "" && q.resultsAt == nil {
		r.q.Fail("resultsHead", "needs resultsAt")
	}
	for position := range strings.FieldsFuncSeq(r.q.Text("leftOut"), func(r rune) bool { return r == ',' }) {
		q.leftOut[position] = true
		if !attachmentPosition.MatchString(position) {
			r.q.Fail("leftOut", "must be positions of attachments such as 0a1b2c3d.0, separated by commas")
		}
	}
	q.allFiles = r.q.Flag("allFiles", true)
	q.toolErrors = r.q.Flag("toolErrors", false)
	return q
}
