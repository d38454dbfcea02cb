package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/gateway/ui"
)

// webUIPolicy limits what the web UI can load, and who can show it in a frame. The web UI shows text of agents, so even
// markup that got through its filters must not run or load anything.
const webUIPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// siteAssets is the path of the web UI's files. The path of a file contains the hash of all files, so browsers can keep a
// file for ever, and a browser never mixes files of two versions.
const siteAssets = "/ui/assets/"

// getWebUI is GET /ui and everything below it. All addresses of the web UI get the same HTML.
func getWebUI(c *gin.Context) error {
	site, err := loadSite()
	if err != nil {
		return err
	}
	file, cache := site.shell, "no-cache"
	if name, ok := strings.CutPrefix(c.Request.URL.Path, siteAssets); ok {
		build, name, _ := strings.Cut(name, "/")
		if file = site.files[name]; file == nil || build != site.build {
			return response.ErrNoRoute
		}
		cache = "public, max-age=31536000, immutable"
	}
	h := c.Writer.Header()
	h.Set("Content-Type", file.contentType)
	h.Set("Cache-Control", cache)
	h.Set("Content-Security-Policy", webUIPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer") // addresses contain ids
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Add("Vary", "Accept-Encoding")
	body := file.plain
	if request.AcceptsGzip(c.Request.Header) {
		h.Set("Content-Encoding", "gzip")
		body = file.zipped
	}
	c.Writer.WriteHeader(http.StatusOK)
	_, _ = c.Writer.Write(body) // the client may be gone
	return nil
}

// site is the web UI as it is served.
type site struct {
	build string    // hash of all files
	shell *siteFile // index.html, which all addresses of the web UI get
	files map[string]*siteFile
}

type siteFile struct {
	contentType   string
	plain, zipped []byte
}

var siteTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".svg":  "image/svg+xml",
}

// loadSite prepares the embedded files once. It hashes them, adds the hash and the preload links to index.html, and compresses
// each file.
var loadSite = sync.OnceValues(func() (*site, error) {
	s, sum := &site{files: make(map[string]*siteFile)}, sha256.New()
	err := fs.WalkDir(ui.Files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		body, err := ui.Files.ReadFile(name)
		if err != nil {
			return err
		}
		sum.Write([]byte(name))
		sum.Write(body)
		contentType := siteTypes[path.Ext(name)]
		if contentType == "" {
			contentType = "text/plain; charset=utf-8" // licences
		}
		s.files[name] = &siteFile{contentType: contentType, plain: body}
		return nil
	})
	if err != nil {
		return nil, err
	}
	s.build = hex.EncodeToString(sum.Sum(nil)[:8])
	s.shell = s.files["index.html"]
	s.shell.plain = bytes.Replace(s.shell.plain, []byte("<!-- modules -->\n"), s.preloads(), 1)
	s.shell.plain = bytes.ReplaceAll(s.shell.plain, []byte(siteAssets), []byte(siteAssets+s.build+"/"))
	for _, f := range s.files {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		if _, err := w.Write(f.plain); err != nil {
			return nil, err
		}
		if err := w.Close(); err != nil {
			return nil, err
		}
		f.zipped = b.Bytes()
	}
	return s, nil
})

// preloads returns links with which a browser loads all modules at once. Without them, it finds a module only when it
// has read the one that imports it. Only the manual needs its own modules and the highlighter.
func (s *site) preloads() (links []byte) {
	for _, name := range slices.Sorted(maps.Keys(s.files)) {
		ofManual := strings.HasPrefix(name, "manual/") || strings.HasPrefix(name, "libraries/highlight.js/")
		if path.Ext(name) == ".js" && !ofManual {
			links = fmt.Appendf(links, "<link rel=\"modulepreload\" href=%q>\n", siteAssets+name)
		}
	}
	return links
}
