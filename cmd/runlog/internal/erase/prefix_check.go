package erase

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
)

// An erasure cannot be undone. So the job rejects a prefix that probably selects the data of somebody else, too.

// checkSelection applies [checkPrefix] to all that the job would delete. The flag --partial (j.Partial) turns the check off.
func (j *Job) checkSelection(threads []event.ThreadSummary, schedules []event.ScheduleID, streams *streamList) error {
	if j.Partial {
		return nil
	}
	var ids []string
	for _, t := range threads {
		ids = append(ids, string(t.ThreadID))
	}
	for _, id := range schedules {
		ids = append(ids, string(id))
	}
	// streams.owners has, for each stream, the id by which the prefix selects it: its name or its thread.
	warning, err := checkPrefix(j.Prefix, append(ids, streams.owners...))
	if warning != "" {
		fmt.Fprintln(j.Progress, "warning:", warning)
	}
	return err
}

// checkPrefix rejects a prefix that probably selects more than was meant. ids all begin with the prefix. The part of an id before a
// colon is taken as the name of an owner, such as a tenant or a user. A prefix that ends with a separator is always accepted.
//
//	"ana"     selects "anabel:1"            error: it ends inside the name of an owner
//	"chat-4"  selects "chat-4", "chat-42"   error: it matches a whole word, and also a part of one
//	"test"    selects "test1", "test2"      warning: it only ends inside words
func checkPrefix(prefix string, ids []string) (warning string, err error) {
	if last, _ := utf8.DecodeLastRuneInString(prefix); !inWord(last) {
		return "", nil
	}
	var cutID string // an id that the prefix cuts inside a word
	// endsWord: in some id, the prefix ends where a word ends. cutsOwner: in cutID, the prefix ends inside an owner's name.
	var endsWord, cutsOwner bool
	for _, id := range ids {
		rest := id[len(prefix):]
		next, _ := utf8.DecodeRuneInString(rest)
		inOwner := strings.Contains(rest, ":") // the name of an owner ends at a colon
		// In "ana-lena:1", the prefix "ana" ends a word, but not the owner's name. Only a colon or a slash does that.
		if !inWord(next) && (!inOwner || rest[0] == ':' || rest[0] == '/') {
			endsWord = true
		} else if cutID == "" || inOwner && !cutsOwner { // keep the first example, but prefer one with an owner
			cutID, cutsOwner = id, inOwner
		}
	}
	switch {
	case cutID == "":
		return "", nil
	case endsWord || cutsOwner:
		return "", fmt.Errorf("the prefix %q also selects %q; end it with a separator such as \":\", or add --partial; nothing was deleted", prefix, cutID)
	}
	return fmt.Sprintf("the prefix %q ends inside a word, for example in %q", prefix, cutID), nil
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
