package web

import (
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/docs"
	"github.com/runlog/runlog/gateway/request"
	"github.com/runlog/runlog/js"
	"github.com/runlog/runlog/python"
)

// behindProxy serves the routes below the path /runlog.
func behindProxy(t *testing.T) *httptest.Server {
	router := gin.New()
	API{}.Routes(func(method, path string, _ request.Need, handle request.Handler) {
		router.Handle(method, path, func(c *gin.Context) {
			if err := handle(c); err != nil {
				t.Error(err)
			}
		})
	})
	proxy := httptest.NewServer(http.StripPrefix("/runlog", router))
	t.Cleanup(proxy.Close)
	return proxy
}

// A reader behind a proxy with a path reaches each page by links. No link, heading, picture or old address is dead.
func TestManualLinks(t *testing.T) {
	t.Parallel()
	proxy := behindProxy(t)
	root, reader := proxy.URL+"/runlog/docs", manualReader{t: t, client: proxy.Client(), read: map[string]string{}}

	reader.follow(root)
	pages, err := fs.Glob(docs.Pages, "*/*.md")
	if err != nil || len(pages) < 30 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	for _, name := range pages {
		if reader.read[root+"/"+name] == "" {
			t.Errorf("no link leads to %s", name)
		}
	}
	for name, want := range map[string]string{
		"js/README.md":     "<title>@runlog/client",
		"js/index.d.ts":    "export ",
		"python/README.md": `<h2 id="typed-agents">`,
		"web-page.png":     "\x89PNG",
		"howto/monitor.md": "dashboard grafana.json (packaging/monitoring/grafana.json in the repository).",
	} {
		if !strings.Contains(reader.read[root+"/"+name], want) {
			t.Errorf("%s has no %q", name, want)
		}
	}
	reader.follow(root + "/")
	reader.follow(root + "/search?q=lease")
}

// A coding agent gets each page as Markdown, by a link of llms.txt or by its Accept header.
func TestManualAsMarkdown(t *testing.T) {
	t.Parallel()
	proxy := behindProxy(t)
	root, reader := proxy.URL+"/runlog/", manualReader{t: t, client: proxy.Client(), read: map[string]string{}}
	reader.load(root + "llms.txt")
	for _, link := range regexp.MustCompile(`\]\((.*?)\)`).FindAllStringSubmatch(reader.read[root+"llms.txt"], -1) {
		reader.load(root + link[1])
	}
	for folder, files := range map[string]fs.FS{"docs/": docs.Pages, "js/": js.Package, "python/": python.Package} {
		err := fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".md") {
				return err
			}
			want, err := fs.ReadFile(files, name)
			if reader.read[root+"docs/source/"+folder+name] != string(want) {
				t.Errorf("llms.txt does not lead to %s", folder+name)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, root+"docs/howto/chat.md", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "text/markdown, text/html")
	response, err := proxy.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if kind := response.Header.Get("Content-Type"); kind != "text/markdown; charset=utf-8" {
		t.Errorf("%s has the type %s", response.Request.URL, kind)
	}
}

// At an unknown address, a browser gets a search whose links work. Other programs get one line of text.
func TestManualNotFound(t *testing.T) {
	t.Parallel()
	proxy := behindProxy(t)
	reader := manualReader{t: t, client: proxy.Client(), read: map[string]string{}}
	const browser, line = "text/html,application/xhtml+xml,*/*;q=0.8", "404 page not found\n"
	for _, c := range []struct{ name, accept, want string }{
		{"kubernetes", browser, `<li><a href="howto/kubernetes.md#`},
		{"old/guides/kubernetes.html", browser, `<li><a href="../../howto/kubernetes.md#`},
		{"source/docs/kubernetes.md", browser, `<li><a href="../../howto/kubernetes.md#`},
		{"howto/", browser, `action="../search"`},
		{"howto/%22%3E%3Cb%3E%7Bmain%7D%E7%A7%9F.md", browser, `value="b main 租"`},
		{"howto/---", browser, "Type the words"},
		{strings.Repeat("a/", 10_000), browser, line},
		{"kubernetes", "", line},
		{"kubernetes", "*/*", line},
		{"kubernetes.md", "text/markdown, text/html", line},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, proxy.URL+"/runlog/docs/"+c.name, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept", c.accept)
		response, err := proxy.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		page, isPage := string(body), response.Header.Get("Content-Security-Policy") == manualContentPolicy
		if err != nil || response.StatusCode != http.StatusNotFound || !strings.Contains(page, c.want) || isPage == (c.want == line) {
			t.Errorf("%.40s for %q: %s without %q (%v)", c.name, c.accept, response.Status, c.want, err)
		}
		if response.Header.Get("Vary") != "Accept" {
			t.Errorf("%.40s: a cache would ignore Accept", c.name)
		}
		reader.read[r.URL.String()] = page
		reader.followLinks(r.URL, page)
	}
}

// manualReader follows links. read has the content of each address that it has requested.
type manualReader struct {
	t      *testing.T
	client *http.Client
	read   map[string]string
}

var linkOrPicture = regexp.MustCompile(`<(?:a href|img src|script type="module" src)="([^"]*)"`)

// follow reads an address, and all that it links on the same site.
func (r manualReader) follow(link string) {
	address, heading, _ := strings.Cut(link, "#")
	if _, known := r.read[address]; !known {
		base := r.load(address)
		r.followLinks(base, r.read[address])
	}
	if heading != "" && !strings.Contains(r.read[address], ` id="`+heading+`"`) {
		r.t.Errorf("%s: no such heading", link)
	}
}

// followLinks follows the relative links of the page at base.
func (r manualReader) followLinks(base *url.URL, page string) {
	for _, m := range linkOrPicture.FindAllStringSubmatch(page, -1) {
		if to, err := url.Parse(m[1]); err != nil || m[1] == "" {
			r.t.Errorf("%s has the link %q", base, m[1])
		} else if !to.IsAbs() {
			r.follow(base.ResolveReference(to).String())
		}
	}
}

// load requests an address, and returns the address after all redirects.
func (r manualReader) load(address string) *url.URL {
	response, err := r.client.Get(address)
	if err != nil {
		r.t.Fatal(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		r.t.Errorf("%s: %s, %v", address, response.Status, err)
	}
	r.read[address] = string(content)
	return response.Request.URL
}

// The reference of the API has each problem, and the routes with their fields.
func TestGeneratedReference(t *testing.T) {
	t.Parallel()
	var page string
	for _, name := range []string{"reference/errors.md", "reference/routes.md"} {
		source, err := docs.Pages.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		page += string(source)
	}
	for _, want := range []string{
		"| `fenced` | 409 | Another writer holds the run. |",
		"nothing was done. Repeat the request after Retry-After. |",
		"### POST /v1/claims\n",
		"| `max` | 0 to 1000, default `1` |",
		"| `runs[].epoch` (required) | [Number](#schema-number) |",
		"| `Run-Epoch` (required) | header |",
		"### Schema NewRun\n",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page has no %q", want)
		}
	}
}
