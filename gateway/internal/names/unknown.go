package names

import (
	"net/url"
	"slices"
	"strings"

	"github.com/runlog/runlog/gateway/response"
)

// Header is the header of a response that lists the unknown names of its request: the query parameters and the fields of the body
// that the route does not have.
const Header = "Runlog-Ignored"

// The parts of a request, as problems name them.
const (
	inQuery = "query"
	inBody  = "body"
)

// Limits of the escaped names. By default, nginx has 4 KiB for all headers of a response.
const (
	maxNameBytes = 96
	maxListBytes = 1024
)

const (
	separator = ", "
	ellipsis  = "..." // ends a name or a list that was cut
)

// list collects the unknown names of a request, each once.
type list struct {
	names   []string // escaped
	firstIn string   // the part of the request that has the first name
	bytes   int
	cut     bool
}

func (l *list) add(in, name string) {
	if l.cut {
		return
	}
	name = escape(name)
	if slices.Contains(l.names, name) {
		return
	}
	if l.names == nil {
		l.firstIn = in
	}
	l.bytes += len(name) + len(separator)
	if l.bytes+len(ellipsis) > maxListBytes {
		name, l.cut = ellipsis, true
	}
	l.names = append(l.names, name)
}

// String returns the value of the header.
func (l *list) String() string { return strings.Join(l.names, separator) }

// escape percent-encodes a name. It cuts a long one between two characters, so the result always decodes to UTF-8.
func escape(name string) string {
	if name == "" {
		return `""`
	}
	var b strings.Builder
	for _, char := range name {
		escaped := strings.ReplaceAll(url.QueryEscape(string(char)), "+", "%20")
		if b.Len()+len(escaped) > maxNameBytes {
			return b.String() + ellipsis
		}
		b.WriteString(escaped)
	}
	return b.String()
}

// Unknown is the error of a strict request ("Prefer: handling=strict") with names that its route does not know.
type Unknown struct {
	route *Route
	found list
}

// Error lists the unknown names, and those that the route has.
func (e *Unknown) Error() string {
	return "this route does not know " + e.found.String() + ". " + e.route.describe()
}

// Problem returns the code and the fields of the problem. They point to the first unknown name.
func (e *Unknown) Problem() (code string, fields any) {
	return response.CodeBadRequest, map[string]string{"in": e.found.firstIn, "name": e.found.names[0]}
}
