// Package steptree turns the step records of a run into a tree for people: what ran where, for how long, and why it
// failed.
//
// Any writer can store any JSON in a record, so the package ignores what it cannot read. The size of a tree has a limit.
//
// tree.go builds the tree, record_fields.go reads a record, and step.go applies it to its step. status.go decides about steps without an
// outcome, size_limits.go keeps the limit, and token_usage.go adds tokens.
// model_instructions.go and model_reply.go read the two sides of a model call.
package steptree
