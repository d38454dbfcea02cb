package request

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/response"
)

// maxDepth is how deep a request object can be nested. It also limits every recursion over the object. For
// values that become part of an event, event.MaxDepth applies too.
const maxDepth = 2 * event.MaxDepth

// Object reads the fields of a request's JSON object. It keeps the first error, so that a handler checks only
// once. null means that the field is absent.
type Object struct {
	fields   map[string]gjson.Result
	repeated string // a field that is there more than once; the last one counts
	Err      error
}

// Errors of [ParseObject] for a body of another form.
var (
	ErrNoObject = response.Invalid("body", "", "is not a JSON object")
	ErrNoJSON   = response.Invalid("body", "", "is not valid JSON")
)

// ParseObject reads a body. The body is empty or one JSON object.
func ParseObject(b []byte) (*Object, error) {
	o := &Object{fields: map[string]gjson.Result{}}
	b = bytes.TrimSpace(b)
	switch {
	case len(b) == 0:
		return o, nil
	case !utf8.Valid(b):
		return nil, response.Invalid("body", "", "is not valid UTF-8")
	case b[0] != '{':
		return nil, ErrNoObject
	case scan.Depth(b) > maxDepth:
		return nil, response.Invalid("body", "", "nests deeper than "+strconv.Itoa(maxDepth))
	case !gjson.ValidBytes(b):
		return nil, ErrNoJSON
	}
	// Parse keeps a copy, and raw fields are slices of that copy. So they stay valid when the request's
	// buffer is reused.
	gjson.Parse(string(b)).ForEach(func(k, v gjson.Result) bool {
		if _, again := o.fields[k.Str]; again {
			o.repeated = k.Str
		}
		o.fields[k.Str] = v
		return true
	})
	return o, nil
}

// ParseBody is [ParseObject] for the whole body of a request. It also rejects the fields that the route does not know.
// null is an empty body, because some generated clients send it for an absent one.
func ParseBody(c *gin.Context, b []byte) (*Object, error) {
	if string(bytes.TrimSpace(b)) == "null" {
		b = nil
	}
	o, err := ParseObject(b)
	if err != nil {
		return nil, err
	}
	if route := names.Pending(c); route != nil {
		if err := o.checkFields(route); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// Fail records an error about a field, unless there is an earlier error.
func (o *Object) Fail(name, reason string) {
	if o.Err == nil {
		o.Err = response.Invalid("body", name, reason)
	}
}

// Only rejects fields with other names, and fields that are there more than once. It is for an object inside a body.
func (o *Object) Only(names []string) {
	if o.repeated != "" {
		o.Fail(o.repeated, repeatedReason)
	}
	for sent := range o.fields {
		if !slices.Contains(names, sent) {
			o.Fail(sent, "is not known; the fields are "+strings.Join(names, ", "))
		}
	}
}

// Get returns a field if it is present and not null.
func (o *Object) Get(name string) (gjson.Result, bool) {
	v, ok := o.fields[name]
	return v, ok && v.Type != gjson.Null
}

// Sent reports whether a field is present, even if it is null.
func (o *Object) Sent(name string) bool {
	_, sent := o.fields[name]
	return sent
}

// ID returns a field that is an id, or "".
func (o *Object) ID(name string) string {
	v, ok := o.Get(name)
	if !ok {
		return ""
	}
	if v.Type != gjson.String {
		o.Fail(name, "must be a string")
		return ""
	}
	if event.HalfSurrogate(v.Raw) {
		o.Fail(name, halfReason)
	}
	if err := CheckID("body", name, v.Str); err != nil && o.Err == nil {
		o.Err = err
	}
	return v.Str
}

// halfReason is the reason for rejecting a string that is not valid Unicode.
const halfReason = "holds half of a surrogate pair"

// Number returns a field that is a whole number from low to high, or nil.
func (o *Object) Number(name string, low, high int64) *int64 {
	v, ok := o.Get(name)
	if !ok {
		return nil
	}
	n, whole := ParseNumber(v.Raw)
	if v.Type != gjson.Number || !whole || int64(n) < low || int64(n) > high {
		o.Fail(name, "must be a whole number between "+strconv.Itoa(int(low))+" and "+strconv.Itoa(int(high)))
		return nil
	}
	m := int64(n)
	return &m
}

// NumberOr is [Object.Number] with a value for a field that is missing.
func (o *Object) NumberOr(name string, absent, low, high int64) int64 {
	if n := o.Number(name, low, high); n != nil {
		return *n
	}
	return absent
}

// MaxAheadMs is how far ahead a wait can end. It is a minute more than the documented limit, because a host adds that limit to
// the time of its own clock, which can be ahead.
const MaxAheadMs = event.MaxStartMs + 60_000

// Time returns a field that says until when a run waits, or 0 if it is absent. now is the log's time, which can be ahead of
// this node's clock.
func (o *Object) Time(name string, now event.Time) event.Time {
	at := o.NumberOr(name, 0, 0, int64(MaxNumber))
	switch {
	case at > max(int64(now), time.Now().UnixMilli())+MaxAheadMs:
		o.Fail(name, "must be at most 400 days ahead, in milliseconds since 1970")
	// A time before 1985 is probably a delay, a date or seconds. Only 0 and 1 are accepted as "long ago".
	case at > longAgo && at < earliestTime:
		o.Fail(name, misreadReason(at))
	}
	return event.Time(at)
}

// Nested calls read with a field that is an object, if it is there. An error in it is an error of the field.
func (o *Object) Nested(name string, read func(*Object)) {
	raw := o.Raw(name, gjson.Result.IsObject, "an object")
	if raw == nil {
		return
	}
	inner, _ := ParseObject(raw) // it was valid as a part of o
	read(inner)
	if inner.Err != nil {
		// The inner error reads "body max is missing". This makes it "... is not valid: its max is missing".
		o.Fail(name, "is not valid: its"+strings.TrimPrefix(inner.Err.Error(), "body"))
	}
}

// Term returns a field that says how long something is kept: milliseconds, or -1 for ever. It returns nil if the
// field is absent or null.
func (o *Object) Term(name string) *int64 {
	v, ok := o.Get(name)
	if !ok {
		return nil
	}
	ms := event.RetainForever
	if n, natural := ParseNumber(v.Raw); natural && n <= event.MaxRetainMs {
		ms = int64(n)
	} else if v.Raw != "-1" {
		o.Fail(name, "must be a whole number up to "+strconv.Itoa(event.MaxRetainMs)+", or -1: for ever")
	}
	return &ms
}

// Flag returns a field that is true or false. If it is missing, Flag returns absent.
func (o *Object) Flag(name string, absent bool) bool {
	v, ok := o.Get(name)
	if !ok {
		return absent
	}
	if !v.IsBool() {
		o.Fail(name, "must be true or false")
	}
	return v.Bool()
}

// OneOf returns a field that is one of the words. If it is missing, OneOf returns absent.
func (o *Object) OneOf(name, absent, first, second string, more ...string) string {
	v, ok := o.Get(name)
	if !ok {
		return absent
	}
	words := append([]string{first, second}, more...)
	if last := len(words) - 1; v.Type != gjson.String || !slices.Contains(words, v.Str) {
		o.Fail(name, "must be "+strings.Join(words[:last], ", ")+" or "+words[last])
	}
	return v.Str
}

// Raw returns a field's JSON as it was sent, or nil. isKind checks the value's type, and kind names that type for the error,
// such as "an object".
func (o *Object) Raw(name string, isKind func(gjson.Result) bool, kind string) []byte {
	v, ok := o.Get(name)
	if !ok {
		return nil
	}
	if !isKind(v) {
		o.Fail(name, "must be "+kind)
		return nil
	}
	return []byte(v.Raw)
}

// ReadObject reads a request's body as an object.
func ReadObject(c *gin.Context) (*Object, error) {
	b, err := readJSON(c, event.MaxBatchBytes)
	if err != nil {
		return nil, err
	}
	defer b.Free() // ParseBody has made a copy
	return ParseBody(c, b.In)
}

// Required returns an id. It is an error if the field is missing.
func (o *Object) Required(name string) string {
	s := o.ID(name)
	if s == "" {
		o.Fail(name, "is missing")
	}
	return s
}

// Natural returns a field that is a whole number from 0, or nil.
func (o *Object) Natural(name string) *uint64 {
	n := (*uint64)(nil)
	if m := o.Number(name, 0, int64(MaxNumber)); m != nil {
		u := uint64(*m)
		n = &u
	}
	return n
}

// Text returns a field that is a string of at most limit bytes, or "".
func (o *Object) Text(name string, limit int) string {
	v, ok := o.Get(name)
	if !ok {
		return ""
	}
	if v.Type != gjson.String || len(v.Str) > limit {
		o.Fail(name, "must be a string of at most "+strconv.Itoa(limit)+" bytes")
		return ""
	}
	if event.HalfSurrogate(v.Raw) {
		o.Fail(name, halfReason)
	}
	return v.Str
}
