package web

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/python"
)

// These values repeat python/pyproject.toml. A test of the Python package compares them with what its build makes.
const (
	wheelVersion  = "1.0.0"
	wheelPath     = "/python/runlog_client-" + wheelVersion + "-py3-none-any.whl"
	wheelInfo     = "runlog_client-" + wheelVersion + ".dist-info/"
	wheelMetadata = `Metadata-Version: 2.4
Name: runlog-client
Version: ` + wheelVersion + `
Summary: Record the runs of AI agents in runlog, follow them live, and continue them after a crash.
License-Expression: Apache-2.0
License-File: LICENSE
Requires-Python: >=3.10
Requires-Dist: h11<1,>=0.14
Requires-Dist: httpx<1,>=0.28
Provides-Extra: handler
Requires-Dist: cryptography>=42; extra == 'handler'
Provides-Extra: langgraph
Requires-Dist: langgraph<2,>=1.1.3; extra == 'langgraph'
Provides-Extra: openai-agents
Requires-Dist: openai-agents<1,>=0.10.5; extra == 'openai-agents'
Description-Content-Type: text/markdown

`
	wheelFormat = "Wheel-Version: 1.0\nGenerator: runlog\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
)

// getWheel serves the Python package of this node's version, in the format that pip installs.
func getWheel(c *gin.Context) error {
	b, err := wheel()
	if err != nil {
		return err
	}
	sum := sha256.Sum256(b)
	h := c.Writer.Header()
	h.Set("Content-Type", "application/zip")
	h.Set("Cache-Control", "no-cache") // an upgraded node has another package
	h.Set("ETag", `"`+hex.EncodeToString(sum[:16])+`"`)
	http.ServeContent(c.Writer, c.Request, "", time.Time{}, bytes.NewReader(b))
	return nil
}

// wheel returns the package in the binary distribution format of Python. All nodes of one version return the same
// bytes, because lock files remember their hash.
var wheel = sync.OnceValues(func() ([]byte, error) {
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
	err = w.finish(append([]byte(wheelMetadata), readme...))
	return b.Bytes(), err
})

// wheelWriter writes the files of a wheel, and lists them with their hashes in its RECORD.
type wheelWriter struct {
	archive *zip.Writer
	record  []byte
}

func (w *wheelWriter) add(name string, content []byte) error {
	sum := sha256.Sum256(content)
	w.record = fmt.Appendf(w.record, "%s,sha256=%s,%d\n", name, base64.RawURLEncoding.EncodeToString(sum[:]), len(content))
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: scriptDate}
	header.SetMode(0o644)
	file, err := w.archive.CreateHeader(header)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return err
}

// finish writes the files that describe the wheel, and ends the archive.
func (w *wheelWriter) finish(metadata []byte) error {
	license, err := python.Package.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	if err := w.add(wheelInfo+"licenses/LICENSE", license); err != nil {
		return err
	}
	if err := w.add(wheelInfo+"METADATA", metadata); err != nil {
		return err
	}
	if err := w.add(wheelInfo+"WHEEL", []byte(wheelFormat)); err != nil {
		return err
	}
	if err := w.add(wheelInfo+"RECORD", fmt.Appendf(nil, "%s%sRECORD,,\n", w.record, wheelInfo)); err != nil {
		return err
	}
	return w.archive.Close()
}
