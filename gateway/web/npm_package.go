package web

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io/fs"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/version"
	"github.com/runlog/runlog/js"
)

// getNPMPackage is GET /js/client.tgz: the JavaScript package of this node's version, in the format that npm
// installs.
func getNPMPackage(c *gin.Context) error { return npmPackage().serve(c) }

var npmPackage = sync.OnceValue(func() packageFile {
	v := version.NPM(Version())
	return packageFile{"runlog-client-" + v + ".tgz", "application/gzip", sync.OnceValues(func() ([]byte, error) { return packNPM(v) })}
})

// packNPM returns the package as a tar archive. All nodes of one version return the same bytes, because npm
// stores their hash. So all files have the same date.
func packNPM(version string) ([]byte, error) {
	var b bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // only a wrong level is an error
	archive := tar.NewWriter(zipped)
	err := fs.WalkDir(js.Package, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := js.Package.ReadFile(path)
		if err != nil {
			return err
		}
		// The embedded package.json has a fixed version. Replace it with that of this node.
		if path == "package.json" {
			old := gjson.GetBytes(content, "version")
			content = slices.Replace(content, old.Index, old.Index+len(old.Raw), []byte(strconv.Quote(version))...)
		}
		if err := archive.WriteHeader(&tar.Header{Name: "package/" + path, Mode: 0o644, Size: int64(len(content)), ModTime: npmFileDate}); err != nil {
			return err
		}
		_, err = archive.Write(content)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	err = zipped.Close()
	return b.Bytes(), err
}

// npmFileDate is the date of all files in packages that npm makes.
var npmFileDate = time.Date(1985, time.October, 26, 8, 15, 0, 0, time.UTC)
