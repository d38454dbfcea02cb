package web

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/version"
	"github.com/runlog/runlog/python"
)

// This file builds the Python package as a wheel from the sources in the binary, and serves it to pip.

// These values repeat python/pyproject.toml. A test of the Python package compares them with what its build makes.
const (
	wheelMetadata = `Metadata-Version: 2.4
Name: runlog-client
Version: %s
Summary: Record the runs of AI agents in runlog, follow them live, and continue them after a crash.
License-Expression: Apache-2.0
License-File: LICENSE
Requires-Python: >=3.13
Requires-Dist: h11<1,>=0.14
Requires-Dist: httpx<1,>=0.28
Provides-Extra: adk
Requires-Dist: google-adk<3,>=2.17; extra == 'adk'
Provides-Extra: handler
Requires-Dist: cryptography>=42; extra == 'handler'
Provides-Extra: langgraph
Requires-Dist: langgraph<2,>=1.1.3; extra == 'langgraph'
Provides-Extra: openai-agents
Requires-Dist: openai-agents<1,>=0.10.5; extra == 'openai-agents'
Provides-Extra: pydantic-ai
Requires-Dist: pydantic-ai-slim[ag-ui]<3,>=2.85; extra == 'pydantic-ai'
Description-Content-Type: text/markdown

`
	wheelFormat = "Wheel-Version: 1.0\nGenerator: runlog\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
)

var currentWheel = sync.OnceValue(func() packageFile {
	v := version.Python(Version())
	return packageFile{"runlog_client-" + v + "-py3-none-any.whl", "application/zip", sync.OnceValues(func() ([]byte, error) { return packWheel(v) })}
})

// wheelInfo returns the folder with the files that describe a wheel.
func wheelInfo(version string) string { return "runlog_client-" + version + ".dist-info/" }

// getWheelIndex is GET /python/: a link to the current wheel, for people and for pip's --find-links.
func getWheelIndex(c *gin.Context) error {
	const page = "<!DOCTYPE html>\n<title>runlog for Python</title>\n<a href=\"%[1]s\">%[1]s</a>\n"
	c.Header("Cache-Control", "no-cache")
	c.Data(http.StatusOK, "text/html; charset=utf-8", fmt.Appendf(nil, page, currentWheel().name))
	return nil
}

// getWheel serves the Python package of this node's version, in the format that pip installs.
func getWheel(c *gin.Context) error {
	switch strings.TrimPrefix(c.Request.URL.Path, "/python/") { // decoded, because pip sends a plus as %2B
	case "client.whl", currentWheel().name:
		return currentWheel().serve(c)
	}
	return response.ErrNoRoute
}

// packWheel returns the package in the binary distribution format of Python. All nodes of one version return the same
// bytes, because lock files store their hash.
func packWheel(version string) ([]byte, error) {
	var b bytes.Buffer
	w := wheelWriter{archive: zip.NewWriter(&b)}
	err := fs.WalkDir(python.Package, "src", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := python.Package.ReadFile(path)
		if err != nil {
			return err
		}
		return w.add(strings.TrimPrefix(path, "src/"), content)
	})
	if err != nil {
		return nil, err
	}
	readme, err := python.Package.ReadFile("README.md")
	if err != nil {
		return nil, err
	}
	err = w.finish(wheelInfo(version), append(fmt.Appendf(nil, wheelMetadata, version), readme...))
	return b.Bytes(), err
}

// wheelWriter writes the files of a wheel, and lists them with their hashes in its RECORD.
type wheelWriter struct {
	archive *zip.Writer
	record  []byte
}

func (w *wheelWriter) add(name string, content []byte) error {
	sum := sha256.Sum256(content)
	w.record = fmt.Appendf(w.record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(content))
	// The date is fixed, so that the bytes are always the same. It is the one that the npm package uses.
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: npmFileDate}
	header.SetMode(0o644)
	file, err := w.archive.CreateHeader(header)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return err
}

// finish writes the files that describe the wheel into infoFolder (see [wheelInfo]), and ends the archive.
func (w *wheelWriter) finish(infoFolder string, metadata []byte) error {
	license, err := python.Package.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	if err := w.add(infoFolder+"licenses/LICENSE", license); err != nil {
		return err
	}
	if err := w.add(infoFolder+"METADATA", metadata); err != nil {
		return err
	}
	if err := w.add(infoFolder+"WHEEL", []byte(wheelFormat)); err != nil {
		return err
	}
	// RECORD also lists itself, with an empty hash and size.
	if err := w.add(infoFolder+"RECORD", fmt.Appendf(nil, "%s%sRECORD,,\n", w.record, infoFolder)); err != nil {
		return err
	}
	return w.archive.Close()
}
