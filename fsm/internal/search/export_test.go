//go:build e2e

package search

// UntilCursor is for a test that needs a machine, which imports this package.
var UntilCursor = untilCursor
