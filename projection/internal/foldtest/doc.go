// Package foldtest has what the tests of projection and its subpackages share: drawn runs, scripts of events, and checks of
// JSON and messages. It does not import projection, so that the tests inside that package can use it.
package foldtest
