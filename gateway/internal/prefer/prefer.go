// Package prefer reads the header Prefer (RFC 7240).
package prefer

import (
	"iter"
	"net/http"
	"strings"
)

// Values yields the values that a request gives to a preference, without their quotes and parameters.
func Values(h http.Header, name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, line := range h["Prefer"] {
			for line != "" {
				var preference string
				preference, line, _ = strings.Cut(line, ",")
				preference, _, _ = strings.Cut(preference, ";")
				sent, value, _ := strings.Cut(preference, "=")
				if strings.EqualFold(strings.TrimSpace(sent), name) && !yield(strings.Trim(value, " \t\"")) {
					return
				}
			}
		}
	}
}

// Strict reports whether a request prefers handling=strict. Only the first value counts.
func Strict(h http.Header) bool {
	for value := range Values(h, "handling") {
		return strings.EqualFold(value, "strict")
	}
	return false
}
