// Package replay accepts a host's whole event stream for a run that already has a part of it. It compares the
// events with the log as they arrive (body*.go, log_reader.go), and appends those that the log does not have.
package replay
