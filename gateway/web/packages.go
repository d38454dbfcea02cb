package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/internal/version"
	"github.com/runlog/runlog/js"
	"github.com/runlog/runlog/python"
)

// Version returns the version of this build and of its packages, such as v1.2.0.
func Version() string { return buildVersion() }

var buildVersion = sync.OnceValue(func() string { return version.Of(js.Package, python.Package) })

// packageFile is a package for npm or pip.
type packageFile struct {
	name        string // as these tools name the file, with its version
	contentType string
	content     func() ([]byte, error)
}

func (p packageFile) serve(c *gin.Context) error {
	b, err := p.content()
	if err != nil {
		return err
	}
	sum := sha256.Sum256(b)
	h := c.Writer.Header()
	h.Set("Content-Type", p.contentType)
	h.Set("Content-Disposition", `attachment; filename="`+p.name+`"`)
	h.Set("Cache-Control", "no-cache") // an upgraded node has another package
	h.Set("ETag", `"`+hex.EncodeToString(sum[:16])+`"`)
	http.ServeContent(c.Writer, c.Request, "", time.Time{}, bytes.NewReader(b))
	return nil
}

// WritePackages writes the packages for JavaScript and Python into a folder, with the names that npm and pip give them.
func WritePackages(dir string) error {
	for _, p := range []packageFile{npmPackage(), currentWheel()} {
		b, err := p.content()
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, p.name), b, 0o644); err != nil {
			return err
		}
	}
	return nil
}
