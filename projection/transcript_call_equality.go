package projection

import (
	"cmp"
	"strings"

	"github.com/runlog/runlog/internal/rawjson"
)

// This file compares two tool calls, so that [CallWatch] can tell whether a call has changed. Arguments are compared as JSON values:
// white space, the order of fields and the spelling of numbers (1.0 or 1) do not count.

// sameCall reports whether two calls have the same name and the same arguments. It compares the arguments by value, because
// frameworks encode them again. Empty arguments are an empty object.
func sameCall(a, b Call) bool {
	return a.Name == b.Name && (a.Arguments == b.Arguments || rawjson.Equal(argumentsOrEmptyObject(a), argumentsOrEmptyObject(b)))
}

// callContent is the same for two calls exactly if they are the [sameCall].
type callContent struct {
	name      string
	arguments rawjson.Digest
}

func contentOf(c Call) callContent {
	return callContent{c.Name, rawjson.DigestOf(argumentsOrEmptyObject(c))}
}

func argumentsOrEmptyObject(c Call) []byte {
	return []byte(cmp.Or(strings.TrimSpace(c.Arguments), "{}"))
}
