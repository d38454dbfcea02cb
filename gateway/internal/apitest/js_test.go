package apitest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"testing"
)

// The archive has all files that package.json names, in the folder that npm expects.
func TestScriptPackage(t *testing.T) {
	t.Parallel()
	h := start(t)
	response := h.must(200, "GET", "/js/client.tgz", "")
	files := map[string][]byte{}
	unzipped, err := gzip.NewReader(bytes.NewReader(response.body))
	if err != nil {
		t.Fatal(err)
	}
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[header.Name], err = io.ReadAll(archive); err != nil {
			t.Fatal(err)
		}
	}
	var manifest struct {
		Name    string
		Exports map[string]any
	}
	if err := json.Unmarshal(files["package/package.json"], &manifest); err != nil {
		t.Fatal(err)
	}
	if manifest.Name != "@runlog/client" {
		t.Errorf("package.json has the name %s", manifest.Name)
	}
	for name, entry := range manifest.Exports {
		conditions, _ := entry.(map[string]any)
		for _, condition := range []string{"types", "default"} {
			if path, ok := conditions[condition].(string); conditions != nil && (!ok || files["package/"+path[2:]] == nil) {
				t.Errorf("export %s: the package lacks the file for %q", name, condition)
			}
		}
	}
	if h.must(304, "GET", "/js/client.tgz", "", "If-None-Match", response.header.Get("ETag")); len(files) < 10 {
		t.Errorf("the package has only %d files", len(files))
	}
}
