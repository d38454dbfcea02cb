package arch

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var (
	laterTier = regexp.MustCompile(`\A//go:build .*\b(e2e|soak)\b`)
	compiles  = regexp.MustCompile(`"go", "(build|run|test|install)"|\blocalnode\.(New|Build|Binary|Command)`)
	marksTest = regexp.MustCompile(`\btier\.(Long|Large)\(`)
	asksShort = regexp.MustCompile(`\btesting\.Short\(`)
)

// TestTiers: build tags decide in which tier a test runs, and the first tier does not call the compiler.
func TestTiers(t *testing.T) {
	t.Parallel()
	eachFile(t, func(_, path string) error {
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		source, err := os.ReadFile(path)
		if asksShort.Match(source) {
			t.Errorf("%s asks for -short: make the test quick, or mark it with tier.Long", path)
		}
		for function := range strings.SplitSeq(string(source), "\nfunc ") {
			if marksTest.MatchString(function) && !strings.HasPrefix(function, "Test") {
				t.Errorf("%s marks a test as long in a helper, where scripts/go-tests.sh does not look: mark the test itself", path)
			}
		}
		if call := compiles.Find(source); call != nil && !laterTier.Match(source) {
			t.Errorf("%s needs the compiler for %s: give the file the build tag e2e", path, call)
		}
		return err
	})
}
