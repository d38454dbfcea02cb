// Package sse writes server-sent events (WHATWG HTML, "Server-sent events").
//
// An event consists of an optional id, an optional name, and its data. The functions append to a buffer, so that
// many events go out in one write.
package sse
