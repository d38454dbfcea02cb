// Package appends takes events for runs: one append per request (single_append.go), or many appends to many runs in one long
// request (stream.go). Both make the same checks and give the same responses.
package appends
