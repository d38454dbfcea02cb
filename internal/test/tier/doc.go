// Package tier lets a test choose its sizes and seeds by the tier in which it runs.
//
//   - make test and go test ./... run the quick tests.
//   - The build tag e2e adds the files with that tag, and the tests that are [Long]. make e2e and make check set it.
//   - make soak also sets the build tag soak, for many fresh seeds and long loads.
//   - make fresh runs the tests that take a seed in their usual sizes, with a [SeedOffset].
package tier
