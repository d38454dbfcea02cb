// Package ssereader reads server-sent events (WHATWG HTML, "Server-sent events") in the form that runlog writes: one id
// line and one data line per event, LF line ends, and comments between events.
package ssereader
