//go:build e2e

package archive

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/internal/test/localnode"
)

var programs = flag.String("programs", "", "the folder with the programs weed, minio and duckdb")

func TestMain(m *testing.M) {
	// No test and no node may use the AWS settings of this machine.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			os.Unsetenv(name)
		}
	}
	os.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	os.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	code := m.Run()
	if err := errors.Join(stopSeaweed(), stopMinIO()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	localnode.Discard()
	os.Exit(code)
}

// program returns the path of an installed program. Without -programs, it skips the test.
func program(t *testing.T, name string) string {
	t.Helper()
	if *programs == "" {
		t.Skip("needs SeaweedFS, MinIO and DuckDB: use test/run archive")
	}
	return filepath.Join(*programs, name)
}

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return value
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expectText checks that text contains all parts.
func expectText(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%s", what, part, text)
		}
	}
}
