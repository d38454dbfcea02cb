package request

import (
	"net/http"
	"strconv"
	"strings"
)

// Form is the format in which events are sent.
type Form int

// The formats of events: one JSON document, lines of JSON, or server-sent events.
const (
	FormJSON Form = iota
	FormNDJSON
	FormSSE
)

var forms = map[string]Form{
	"application/json":     FormJSON,
	"application/*":        FormJSON,
	"*/*":                  FormJSON,
	"application/x-ndjson": FormNDJSON,
	"application/ndjson":   FormNDJSON,
	"text/event-stream":    FormSSE,
}

// AcceptedForm chooses the form by the Accept header. The highest quality wins, and the first one if several
// have it. If the header has no known form, the result is JSON.
func AcceptedForm(h http.Header) Form {
	best, quality := FormJSON, 0.0
	for _, line := range h["Accept"] {
		for part := range strings.SplitSeq(line, ",") {
			name, params, _ := strings.Cut(part, ";")
			f, known := forms[strings.ToLower(strings.TrimSpace(name))]
			if q := acceptQuality(params); known && q > quality {
				best, quality = f, q
			}
		}
	}
	return best
}

// AcceptsGzip reports whether the Accept-Encoding header names gzip, with a quality above 0.
func AcceptsGzip(h http.Header) bool {
	for _, line := range h["Accept-Encoding"] {
		for part := range strings.SplitSeq(line, ",") {
			if name, params, _ := strings.Cut(part, ";"); strings.EqualFold(strings.TrimSpace(name), "gzip") {
				return acceptQuality(params) > 0
			}
		}
	}
	return false
}

func acceptQuality(params string) float64 {
	for p := range strings.SplitSeq(params, ";") {
		if v, ok := strings.CutPrefix(strings.ToLower(strings.TrimSpace(p)), "q="); ok {
			q, err := strconv.ParseFloat(v, 64)
			if err != nil || q < 0 || q > 1 {
				return 0
			}
			return q
		}
	}
	return 1
}
