package foldtest

// Fataler is what the tests of the packages testing and rapid have in common.
type Fataler interface {
	Fatalf(format string, args ...any)
}
