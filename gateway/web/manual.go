package web

import (
	"bytes"
	"net/http"
	"path"
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/internal/manual"
	"github.com/runlog/runlog/gateway/response"
)

// getManual is GET /docs/{page}. The page is a path below docs, for example howto/monitor.md. A node
// serves the manual of its own version, so the links in monitoring alerts work without access to the internet. All links and
// redirects are relative, because a proxy can serve the node below a path. manual.Root gives the "../" that lead back to /docs/.
func getManual(c *gin.Context) error {
	name := strings.TrimPrefix(c.Param("page"), "/")
	// Below /docs/source/ are the unchanged files, such as the Markdown of a page.
	if file, ok := strings.CutPrefix(name, manual.Sources); ok {
		return getManualSource(c, name, file)
	}
	switch name {
	case "":
		return redirect(c, http.StatusFound, "README.md")
	case "search":
		return getManualSearch(c)
	}
	return getManualPage(c, name)
}

func getManualPage(c *gin.Context, name string) error {
	file, content, err := manual.Read(name)
	if err != nil {
		return sendManualNotFound(c, name)
	}
	if path.Ext(name) != ".md" {
		return sendManual(c, path.Ext(name), content)
	}
	c.Writer.Header().Add("Vary", "Accept")
	if strings.HasPrefix(c.GetHeader("Accept"), "text/markdown") {
		return redirect(c, http.StatusFound, manual.Root(name)+manual.Sources+file)
	}
	if content, err = manual.Render(file, content); err != nil {
		return err
	}
	return sendManualPage(c, content)
}

func getManualSource(c *gin.Context, name, file string) error {
	content, err := manual.Source(file)
	if err != nil {
		return sendManualNotFound(c, name)
	}
	return sendManual(c, path.Ext(file), content)
}

func getManualSearch(c *gin.Context) error {
	page, err := manual.Search(c.Query("q"))
	if err != nil {
		return err
	}
	return sendManualPage(c, page)
}

// sendManualNotFound responds with 404. A browser gets a page with the search, and other programs get one line of text.
func sendManualNotFound(c *gin.Context, name string) error {
	c.Writer.Header().Add("Vary", "Accept")
	if !strings.HasPrefix(c.GetHeader("Accept"), "text/html") || len(name) > manual.MaxNameBytes {
		http.NotFound(c.Writer, c.Request)
		return nil
	}
	page, err := manual.NotFound(name)
	if err != nil {
		return err
	}
	problem := response.ProblemOf(response.ErrNoRoute)
	c.Status(problem.Status())
	return sendManualPage(c, page)
}

// getManualIndex is GET /llms.txt.
func getManualIndex(c *gin.Context) error {
	index, err := manual.Index()
	if err != nil {
		return err
	}
	return sendManual(c, ".txt", index)
}

// manualContentPolicy limits what a page of the manual can load.
const manualContentPolicy = "default-src 'none'; script-src 'self'; img-src 'self'; style-src 'unsafe-inline'; form-action 'self'"

// sendManualPage sends HTML. Pages use files of the web UI, whose addresses must contain the hash of the build, so that browsers
// can cache them for ever. sendManualPage inserts that hash.
func sendManualPage(c *gin.Context, page []byte) error {
	site, err := loadSite()
	if err != nil {
		return err
	}
	const assets = ".." + siteAssets
	return sendManual(c, ".html", bytes.ReplaceAll(page, []byte(assets), []byte(assets+site.build+"/")))
}

// sendManual sends a part of the manual, with the type of a file name's extension.
func sendManual(c *gin.Context, extension string, content []byte) error {
	h := c.Writer.Header()
	h.Set("Cache-Control", "no-cache") // an upgraded node has other pages
	switch extension {
	case ".html":
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", manualContentPolicy)
	case ".md":
		h.Set("Content-Type", "text/markdown; charset=utf-8")
	case ".png":
		h.Set("Content-Type", "image/png")
	default:
		h.Set("Content-Type", "text/plain; charset=utf-8")
	}
	_, err := c.Writer.Write(content)
	return err
}

// redirect sends the reader to a relative address. [http.Redirect] would make it absolute.
func redirect(c *gin.Context, status int, to string) error {
	c.Header("Location", to)
	c.Status(status)
	return nil
}
