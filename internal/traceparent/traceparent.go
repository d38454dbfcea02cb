// Package traceparent has the position of a run in a trace, and the ids of its spans. Nodes and hosts compute the same ids, so a
// host can name a span as a parent long before the cluster exports it. The packages for JavaScript and Python repeat the rules.
package traceparent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"hash/fnv"
	"strconv"
)

// Key is the field of a run's metadata that has its [Parent].
const Key = "runlog.traceparent"

// SpanID identifies a span in its trace. The zero value means no span.
type SpanID [8]byte

// Parent is the span below which something happens.
type Parent struct {
	Trace   [16]byte
	Span    SpanID
	Sampled bool
}

// Parse reads version 00 of the header traceparent, from W3C Trace Context. It has 55 characters: "00-", the trace id
// in 32 hex digits, "-", the span id in 16, "-", and the flags in 2.
func Parse(text string) (p Parent, ok bool) {
	if len(text) != 55 {
		return p, false
	}
	var flags [1]byte
	_, traceErr := hex.Decode(p.Trace[:], []byte(text[3:35]))
	_, spanErr := hex.Decode(p.Span[:], []byte(text[36:52]))
	_, flagsErr := hex.Decode(flags[:], []byte(text[53:]))
	p.Sampled = flags[0]&1 != 0
	// Ids of only zeros are invalid. The comparison with the written form checks the version, the dashes and the lower case.
	if traceErr != nil || spanErr != nil || flagsErr != nil || p.Trace == [16]byte{} || p.Span == (SpanID{}) || p.String()[:53] != text[:53] {
		return Parent{}, false
	}
	return p, true
}

// In returns the parent in the metadata of a run.
func In(metadata []byte) (Parent, bool) {
	var fields map[string]json.RawMessage
	var text string
	if len(metadata) == 0 || json.Unmarshal(metadata, &fields) != nil || json.Unmarshal(fields[Key], &text) != nil {
		return Parent{}, false
	}
	return Parse(text)
}

// String returns the value of the header.
func (p Parent) String() string {
	flags := "-00"
	if p.Sampled {
		flags = "-01"
	}
	return "00-" + hex.EncodeToString(p.Trace[:]) + "-" + hex.EncodeToString(p.Span[:]) + flags
}

// Below returns another span of the same trace.
func (p Parent) Below(span SpanID) Parent {
	p.Span = span
	return p
}

// Root returns the parent of a run that begins a trace. It is the run's own span, because the header cannot say "no parent".
func Root(run string) Parent {
	sum := sha256.Sum256([]byte("trace\x00" + run))
	return Parent{Trace: [16]byte(sum[:16]), Span: OfRun(run), Sampled: true}
}

// OfRun returns the span of a run.
func OfRun(run string) SpanID { return hashed(run) }

// OfAttempt returns the span of one attempt of a step. number counts the start records of the step in this epoch, from 1.
func OfAttempt(run string, epoch uint64, step string, number int) SpanID {
	return hashed(strconv.Itoa(number) + "\x00" + strconv.FormatUint(epoch, 10) + "\x00" + step + "\x00" + run)
}

// OfPart returns a span of a run that no host needs to know, such as that of a tool call without a step. part names the span
// within the run.
func OfPart(run, part string) SpanID { return hashed("\x00" + part + "\x00" + run) }

// hashed is FNV-1a, which JavaScript can compute without a promise.
func hashed(text string) (id SpanID) {
	h := fnv.New64a()
	h.Write([]byte(text))
	h.Sum(id[:0])
	return id
}
