package projection

import (
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A reader that opens a long run needs only a little at first. This file has the short forms: the newest messages of a
// transcript, and a tool history without the long texts.

// AppendNewest appends the newest messages of a transcript as an array, at most n of them. It also returns how many older
// ones it left out.
func AppendNewest(dst []byte, transcript Fold, n int) ([]byte, int) {
	all := transcript.(*transcriptFold).visibleMessages()
	omitted := max(0, len(all)-n)
	return chat.AppendMessages(dst, all[omitted:]), omitted
}

// RunsOfNewest returns, for each message of [AppendNewest], the run that has brought it. An id is empty if that is not known.
// The first fold of branch must be the transcript.
func RunsOfNewest(branch *ThreadFold, n int) []event.RunID {
	byNumber := make(map[uint64]event.RunID, len(branch.Runs))
	for _, r := range branch.Runs {
		byNumber[r.Number] = r.RunID
	}
	t := branch.Folds[0].(*transcriptFold)
	all, runs := t.visibleMessages(), []event.RunID{}
	for _, m := range all[max(0, len(all)-n):] {
		runs = append(runs, byNumber[t.ids.runOf(jsonbytes.KeyOf(m.ID))])
	}
	return runs
}

// briefArguments is how many bytes of a call's arguments [AppendBrief] keeps.
const briefArguments = 100

// AppendBrief appends a tool history in which each call has only the beginning of its arguments, and no result.
func AppendBrief(dst []byte, tools Fold) []byte {
	t := tools.(*toolsFold)
	return t.appendCalls(dst, t.list, true)
}

// beginning returns at most n bytes of a JSON string's body. It does not divide characters or escape sequences.
func beginning(body []byte, n int) []byte {
	at := 0
	for at < len(body) {
		size := firstCharBytes(body[at:])
		if at+size > min(n, len(body)) {
			break
		}
		at += size
	}
	return body[:at]
}

// firstCharBytes returns the size of the first character in a JSON string's body. An escaped surrogate pair is one character.
func firstCharBytes(body []byte) int {
	const escapeBytes = len(`\uXXXX`)
	if body[0] != '\\' {
		_, size := utf8.DecodeRune(body)
		return size
	}
	if len(body) < escapeBytes || body[1] != 'u' {
		return len(`\n`)
	}
	next := body[escapeBytes:]
	nextIsEscape := len(next) >= escapeBytes && next[0] == '\\' && next[1] == 'u'
	// The first half of a pair is \ud800 to \udbff, and the second half \udc00 to \udfff.
	if nextIsEscape && isSurrogate(body, "89ab") && isSurrogate(next, "cdef") {
		return 2 * escapeBytes
	}
	return escapeBytes
}

// isSurrogate reports whether an escape \uXXXX begins with the digit d, and has one of these digits after it.
func isSurrogate(escape []byte, digits string) bool {
	const lowerCase = 0x20 // this bit makes an ASCII letter lower case
	return escape[2]|lowerCase == 'd' && strings.IndexByte(digits, escape[3]|lowerCase) >= 0
}
