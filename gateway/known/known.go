// Package known leaves out the beginning of a list that a reader has from an earlier response. So a frontend reads only the
// newest messages of a long conversation.
//
// A response has a token that describes its lists, and the reader sends it back as ?known=. The token has the hashes of several
// beginnings of each list, because the last elements can still change. So any node can respond, also for another run or branch.
package known

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// List is a list of JSON values.
type List interface {
	Len() int
	// Hash returns a hash of the element i.
	Hash(i int) uint64
	// Append appends the element i.
	Append(dst []byte, i int) []byte
}

// Values is a [List] whose elements are already JSON.
type Values []json.RawMessage

// Len returns the number of values.
func (v Values) Len() int { return len(v) }

// Hash returns a hash of the value i.
func (v Values) Hash(i int) uint64 { return xxhash.Sum64(v[i]) }

// Append appends the value i.
func (v Values) Append(dst []byte, i int) []byte { return append(dst, v[i]...) }

// size returns the bytes of the values, each with a comma.
func (v Values) size() (n int) {
	for _, value := range v {
		n += len(value) + 1
	}
	return n
}

// endBytes is room for the names and the number that follow a list.
const endBytes = 64

// Lists writes the lists of one response.
type Lists struct {
	had   []string // the parts of the reader's token. Each has the length of a list, ".", and the hash of the list up to there
	token []byte
}

// Parse reads a token. It ignores what it does not understand, because then the reader only gets more.
func Parse(token string) *Lists { return &Lists{had: strings.Split(token, "-")} }

// Append appends a list as an array, without the elements that the reader has. Their number follows in a field such as
// messagesKept.
func (l *Lists) Append(dst []byte, name string, list List) []byte {
	hashes := hashBeginnings(name, list)
	// Find the longest beginning of the list whose hash is in the reader's token. The reader keeps these elements.
	kept := 0
	for _, had := range l.had {
		length, hash, _ := strings.Cut(had, ".")
		if n, err := strconv.Atoi(length); err == nil && n > kept && n <= len(hashes) && hash == strconv.FormatUint(hashes[n-1], 36) {
			kept = n
		}
	}
	// Add the hashes for the next token: those of the whole list, and of the list without its last 1, 2, 4, 8, ... elements. For a
	// list of 10, these are the lengths 10, 9, 8, 6 and 2.
	for back := 0; back < len(hashes); back = max(1, 2*back) {
		n := len(hashes) - back
		l.token = append(strconv.AppendUint(append(strconv.AppendInt(l.token, int64(n), 10), '.'), hashes[n-1], 36), '-')
	}
	if values, ok := list.(Values); ok { // otherwise a long response is copied several times while it grows
		dst = slices.Grow(dst, values[kept:].size()+len(l.token)+endBytes)
	}
	dst = append(dst, '[')
	for i := kept; i < len(hashes); i++ {
		if i > kept {
			dst = append(dst, ',')
		}
		dst = list.Append(dst, i)
	}
	return strconv.AppendInt(append(dst, `],"`+name+`Kept":`...), int64(kept), 10)
}

// AppendToken appends the field known, after the last list.
func (l *Lists) AppendToken(dst []byte) []byte {
	return append(append(append(dst, `,"known":"`...), bytes.TrimSuffix(l.token, []byte("-"))...), '"')
}

// hashBeginnings returns for each element the hash of the list up to its end.
func hashBeginnings(name string, list List) []uint64 {
	hashes := make([]uint64, list.Len())
	hash := xxhash.Sum64String(name)
	var pair [16]byte
	for i := range hashes {
		binary.LittleEndian.PutUint64(pair[:], hash)
		binary.LittleEndian.PutUint64(pair[8:], list.Hash(i))
		hash = xxhash.Sum64(pair[:])
		hashes[i] = hash
	}
	return hashes
}
