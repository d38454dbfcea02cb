package names

import (
	"io/fs"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
)

// parameterRead matches a call of a request.Query, which handlers name q.
var parameterRead = regexp.MustCompile(`\bq\.(\w+)\("(\w+)"`)

// A parameter that the table lacks would be rejected. Durable Streams are not checked.
func TestParametersOfHandlersAreDeclared(t *testing.T) {
	t.Parallel()
	anyRoute := Route{Resumes: true}
	for _, r := range routes {
		anyRoute.Query = append(anyRoute.Query, r.Query...)
	}
	gateway, reads := os.DirFS("../.."), 0
	err := fs.WalkDir(gateway, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || path == "streams/read.go" {
			return err
		}
		source, err := fs.ReadFile(gateway, path)
		for _, match := range parameterRead.FindAllStringSubmatch(string(source), -1) {
			reads++
			if method, name := match[1], match[2]; method != "Fail" && !anyRoute.hasParameter(http.MethodGet, name) {
				t.Errorf("gateway/%s reads the parameter %s: add it to table.go and docs/openapi.yaml", path, name)
			}
		}
		return err
	})
	if err != nil || reads == 0 {
		t.Fatalf("found %d parameters: %v", reads, err)
	}
}
