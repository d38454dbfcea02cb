package request

import (
	"bytes"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// This file recognises names that nearly match a known one, so that a request can be rejected with the right name.

// Misspelled reports whether a name differs from a known one only in upper and lower case, "_" or "-".
func Misspelled(sent, known string) bool {
	i, j := 0, 0
	for {
		for i < len(sent) && (sent[i] == '_' || sent[i] == '-') {
			i++
		}
		for j < len(known) && known[j] == '_' {
			j++
		}
		if i == len(sent) || j == len(known) {
			return i == len(sent) && j == len(known) && sent != known
		}
		// Setting the bit 0x20 turns an ASCII letter into lower case.
		if sent[i]|0x20 != known[j]|0x20 {
			return false
		}
		i, j = i+1, j+1
	}
}

var (
	units     = strings.Fields("ms millis milliseconds s sec secs seconds min mins minutes hours days")
	timeWords = append(strings.Fields("at in inms after afterms time timems"), units...)
	idWords   = []string{"id"} // a threadName is no threadId
)

// endings lists the wrong endings that programs give to a name. If a known name ends in known, a sent name resembles it if it has
// the same stem, and then nothing or one of instead: timeout and timeoutSeconds for timeoutMs. The entries with an empty known
// are for what programs add to a whole name, as in agentName for agent.
var endings = []struct {
	known   string
	instead []string
}{
	{"", units}, {"", []string{"id", "name"}},
	{"Ms", timeWords}, {"_ms", timeWords}, {"InMs", timeWords}, {"At", timeWords},
	{"Id", idWords}, {"_id", idWords}, {"RunId", idWords},
}

const (
	// maxNameBytes is more than any known name has with an ending.
	maxNameBytes = 40
	// minLengthForTypos is the length from which a known name is checked for typing errors. In a shorter one, a changed letter
	// usually makes another word.
	minLengthForTypos = 5
)

// resembles reports whether the sender of a field has probably meant the known one: the name has one typing error, or
// another unit, as "timeout" has for "timeoutMs".
func resembles(sent string, value gjson.Result, known string) bool {
	if value.Type == gjson.Null || len(sent) > maxNameBytes {
		return false
	}
	var sentBuf, knownBuf [maxNameBytes]byte
	s, k := appendPlain(sentBuf[:0], sent), appendPlain(knownBuf[:0], known)
	if len(k) >= minLengthForTypos && oneEditApart(s, k) {
		return true
	}
	// An object is not a number or an id with another ending. Programs send back a run that they have read, whose objects lease
	// and wait must not be taken for leaseMs and waitMs.
	if value.IsObject() {
		return false
	}
	for _, ending := range endings {
		stem, has := strings.CutSuffix(known, ending.known)
		if !has {
			continue
		}
		rest, ok := bytes.CutPrefix(s, appendPlain(knownBuf[:0], stem))
		if ok && (len(rest) == 0 || slices.Contains(ending.instead, string(rest))) {
			return true
		}
	}
	return false
}

// appendPlain appends a name in lower case, without "_" and "-".
func appendPlain(dst []byte, name string) []byte {
	for i := range len(name) {
		if c := name[i]; c != '_' && c != '-' {
			dst = append(dst, c|0x20)
		}
	}
	return dst
}

// oneEditApart reports whether two words differ by at most one letter, or by the order of two neighbours.
func oneEditApart(a, b []byte) bool {
	// Remove the common beginning and the common end. What is left is the difference.
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
