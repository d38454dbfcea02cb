package sse

import (
	"net/http"
	"strings"
)

const (
	// Comment is a block that readers ignore. It keeps proxies from closing an idle connection.
	Comment = ":\n\n"
	// retry tells a browser to reconnect one second after a broken connection.
	retry = "retry: 1000\n\n"
)

// Framing is how a stream writes the lines that belong to no event. The standard allows both forms.
type Framing int

const (
	// Blocks puts an empty line after each of them. Many readers cut a stream at empty lines, and skip a block that begins with
	// a comment or a retry. They would lose an event that shares its block.
	Blocks Framing = iota
	// Lines makes them a part of the next event. It is for httpx-sse and httpx2, which yield an event without data for such a block.
	Lines
)

// FramingFor returns the framing for a request. It recognises httpx-sse and the method sse of httpx2 by their headers. Both
// framings are valid, so a wrong guess breaks no reader that follows the standard.
func FramingFor(request http.Header) Framing {
	product, _, _ := strings.Cut(request.Get("User-Agent"), "/")
	if (product == "python-httpx" || product == "python-httpx2") && request.Get("Cache-Control") == "no-store" {
		return Lines
	}
	return Blocks
}

// Heartbeat returns what an idle stream sends.
func (f Framing) Heartbeat() string { return f.frame(Comment) }

// Retry returns the beginning of a stream.
func (f Framing) Retry() string { return f.frame(retry) }

func (f Framing) frame(block string) string {
	if f == Lines {
		return strings.TrimSuffix(block, "\n")
	}
	return block
}
