// Package tier lets a test choose its sizes and seeds by the tier in which it runs.
//
//   - make test and go test ./... run the quick tests.
//   - make e2e runs the tests in files with the build tag e2e, and those that are [Long].
//   - make soak runs both kinds with the build tag soak: with many fresh seeds and long loads.
//   - make fresh runs the tests that take a seed in their usual sizes, with a [SeedOffset].
package tier
