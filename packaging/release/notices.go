package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// legal matches the names of files with licences and notices.
var legal = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([._-].*)?$`)

// library is a Go module or an npm package that is a part of the binary.
type library struct {
	name  string          // its path and version
	texts map[string]bool // the texts of its legal files
}

// notices returns the licences and notices of all libraries in the binaries. Libraries with the same text share it.
func (r *release) notices(ctx context.Context, platforms []platform) ([]byte, error) {
	libraries := map[string]*library{}
	for _, p := range platforms {
		if err := r.addLibraries(ctx, p, libraries); err != nil {
			return nil, err
		}
	}
	if err := r.addPageLibraries(libraries); err != nil {
		return nil, err
	}
	users := map[string][]string{} // for each text, the names of the libraries that have it
	for _, l := range libraries {
		if len(l.texts) == 0 {
			return nil, fmt.Errorf("%s has no licence", l.name)
		}
		for text := range l.texts {
			users[text] = append(users[text], l.name)
		}
	}
	for _, names := range users {
		slices.Sort(names)
	}
	texts := slices.SortedFunc(maps.Keys(users), func(a, b string) int {
		return cmp.Or(slices.Compare(users[a], users[b]), strings.Compare(a, b))
	})
	var out bytes.Buffer
	out.WriteString("The runlog binary contains these libraries. The path of each is the address of its source code, or its folder in runlog.\n")
	for _, text := range texts {
		fmt.Fprintf(&out, "\n%s\n%s\n\n%s\n", strings.Repeat("=", 80), strings.Join(users[text], "\n"), text)
	}
	return out.Bytes(), nil
}

// addLibraries adds the libraries of the binary for one platform.
func (r *release) addLibraries(ctx context.Context, p platform, libraries map[string]*library) error {
	cmd := r.goTool(ctx, p, "list", "-deps", "-json=Dir,Standard,Module", "./cmd/runlog")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("list the packages for %s/%s: %w", p.OS, p.Arch, err)
	}
	goRoot, err := r.goTool(ctx, p, "env", "GOROOT").Output()
	if err != nil {
		return err
	}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var pkg struct {
			Dir      string
			Standard bool
			Module   *struct {
				Path, Version, Dir string
				Main               bool
			}
		}
		if err := d.Decode(&pkg); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		name, root := "Go standard library", strings.TrimSpace(string(goRoot))
		switch m := pkg.Module; {
		case m != nil && m.Main:
			continue
		case m != nil:
			name, root = m.Path+" "+m.Version, m.Dir
		}
		l := libraries[name]
		if l == nil {
			l = &library{name: name, texts: map[string]bool{}}
			libraries[name] = l
		}
		if pkg.Standard {
			pkg.Dir = root
		}
		// A package can have a licence of its own, beside that of its module.
		for dir := pkg.Dir; ; dir = filepath.Dir(dir) {
			if err := l.read(dir); err != nil {
				return err
			}
			if dir == root || len(dir) < len(root) {
				break
			}
		}
	}
}

// addPageLibraries adds the npm packages of the web UI, which the binary embeds. test/page/vendor.js copies them from npm
// to gateway/ui/libraries, so the lock file in test/page has their versions.
func (r *release) addPageLibraries(libraries map[string]*library) error {
	text, err := os.ReadFile(filepath.Join(r.Source, "test", "page", "package-lock.json"))
	if err != nil {
		return err
	}
	var lock struct {
		Packages map[string]struct{ Version string }
	}
	if err := json.Unmarshal(text, &lock); err != nil {
		return fmt.Errorf("read the versions of the page's libraries: %w", err)
	}
	root := filepath.Join(r.Source, "gateway", "ui", "libraries")
	folders, err := os.ReadDir(root)
	if err != nil {
		return err
	}
	for _, folder := range folders {
		if !folder.IsDir() {
			continue
		}
		version := lock.Packages["node_modules/"+folder.Name()].Version
		if version == "" {
			return fmt.Errorf("test/page/package-lock.json has no version of %s", folder.Name())
		}
		l := &library{name: "gateway/ui/libraries/" + folder.Name() + " v" + version, texts: map[string]bool{}}
		if err := l.read(filepath.Join(root, folder.Name())); err != nil {
			return err
		}
		libraries[l.name] = l
	}
	return nil
}

// read adds the texts of the legal files in dir.
func (l *library) read(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if !f.Type().IsRegular() || !legal.MatchString(f.Name()) || strings.HasSuffix(f.Name(), ".go") {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return err
		}
		text := strings.ReplaceAll(string(b), "\r\n", "\n")
		l.texts[strings.Trim(text, "\n")] = true
	}
	return nil
}
