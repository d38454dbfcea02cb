package erase

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
)

// An erasure cannot be undone. So the job rejects a prefix that probably selects the data of somebody else, too.

// checkSelection applies [checkPrefix] to all that the job would delete.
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
	warning, err := checkPrefix(j.Prefix, append(ids, streams.owners...))
	if warning != "" {
		fmt.Fprintln(j.Progress, "warning:", warning)
	}
	return err
}

// checkPrefix rejects a prefix that probably selects more than was meant, as "ana" does with "anabel:chat". That is a prefix
// that ends inside the name of an owner, or inside a word although it also matches a whole word. For another prefix that
// ends inside a word, as "test" does in "test1", it returns a warning.
func checkPrefix(prefix string, ids []string) (warning string, err error) {
	if last, _ := utf8.DecodeLastRuneInString(prefix); !inWord(last) {
		return "", nil
	}
	var cut string // an id that the prefix cuts inside a word
	var whole, cutsOwner bool
	for _, id := range ids {
		rest := id[len(prefix):]
		next, _ := utf8.DecodeRuneInString(rest)
		inOwner := strings.Contains(rest, ":") // the name of an owner ends at a colon
		if !inWord(next) && (!inOwner || rest[0] == ':' || rest[0] == '/') {
			whole = true
		} else if cut == "" || inOwner && !cutsOwner {
			cut, cutsOwner = id, inOwner
		}
	}
	switch {
	case cut == "":
		return "", nil
	case whole || cutsOwner:
		return "", fmt.Errorf("the prefix %q also selects %q; end it with a separator such as \":\", or add --partial; nothing was deleted", prefix, cut)
	}
	return fmt.Sprintf("the prefix %q ends inside a word, for example in %q", prefix, cut), nil
}

func inWord(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }
