// Package steptree turns the step records of a run into a tree for people: what ran where, for how long, and why it
// failed.
//
// Any writer can store any JSON in a record, so the package ignores what it cannot read. The size of a tree has a limit.
//
// tree.go reads the records, status.go decides about steps without an outcome, size.go keeps the limit, and usage.go adds
// tokens. told.go and answer.go read the two sides of a model call.
package steptree
