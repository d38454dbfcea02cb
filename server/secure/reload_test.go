package secure_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/server/secure"
	"github.com/runlog/runlog/server/secure/pki"
)

// create creates or renews the folders of n1 and n2 below dir.
func create(t *testing.T, dir string, now time.Time) {
	t.Helper()
	nodes, err := pki.ParseNodes([]string{"n1=127.0.0.1:1", "n2=127.0.0.1:2"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pki.Create(pki.Request{Dir: dir, Nodes: nodes, Now: now}); err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, text string, path ...string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(path...), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// lockedLog keeps what is written since the last call of take.
type lockedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

// TestReload: a node uses changed files within 10 s. If they are not valid, it keeps the old ones and logs one error.
func TestReload(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) { // its clock needs no time
		create(t, dir, time.Now())
		var log lockedLog
		f, err := secure.Open(filepath.Join(dir, "n1"), "n1", slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		watching.Go(func() { f.Watch(ctx) })
		first := f.Certificate().Leaf
		current := func(after time.Duration) *x509.Certificate {
			time.Sleep(after)
			synctest.Wait()
			return f.Certificate().Leaf
		}
		create(t, dir, time.Now())
		second := current(10 * time.Second)
		if second.Equal(first) {
			t.Error("the new certificate is not used")
		}
		for what, change := range map[string]func(){
			"do not fit together": func() { write(t, read(t, dir, "n2", "tls.key"), dir, "n1", "tls.key") },
			"tls.key is missing": func() {
				if err := os.Remove(filepath.Join(dir, "n1", "tls.key")); err != nil {
					t.Fatal(err)
				}
			},
			"expired": func() { create(t, dir, time.Now().Add(-366*24*time.Hour)) },
		} {
			log.take()
			change()
			if !current(time.Minute).Equal(second) {
				t.Errorf("%s: the certificate has changed", what)
			}
			if out := log.take(); strings.Count(out, "level=ERROR") != 1 || !strings.Contains(out, what) {
				t.Errorf("%s: logged %q", what, out)
			}
		}
		create(t, dir, time.Now())
		if current(10 * time.Second).Equal(second) {
			t.Error("valid files are not used after invalid ones")
		}
		stop()
		watching.Wait()
	})
}

// TestWrongFiles: a folder with a missing or wrong file, or of another node, is an error that names the cause.
func TestWrongFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, time.Now())
	other := t.TempDir()
	create(t, other, time.Now())
	old := t.TempDir()
	create(t, old, time.Now().Add(-366*24*time.Hour))
	files := map[string]string{}
	for _, name := range []string{"ca.crt", "tls.crt", "tls.key", "root.pub"} {
		files[name] = read(t, dir, "n1", name)
	}
	open := func(changed map[string]string) error {
		folder := t.TempDir()
		for name, text := range files {
			if with, ok := changed[name]; ok {
				text = with
			}
			if text != "" {
				write(t, text, folder, name)
			}
		}
		for name, text := range changed {
			if files[name] == "" {
				write(t, text, folder, name)
			}
		}
		_, err := secure.Open(folder, "n1", slog.New(slog.DiscardHandler))
		return err
	}
	for _, c := range []struct {
		changed map[string]string
		want    string // "": no error
	}{
		{nil, ""},
		{map[string]string{"ca.crt": ""}, "ca.crt is missing"},
		{map[string]string{"tls.crt": ""}, "tls.crt is missing"},
		{map[string]string{"tls.key": ""}, "tls.key is missing"},
		{map[string]string{"root.pub": ""}, "root.pub is missing"},
		{map[string]string{"tls.key": strings.ReplaceAll(files["tls.key"], "PRIVATE", "ENCRYPTED PRIVATE")}, "tls.key: the private key is encrypted"},
		{map[string]string{"http.crt": files["tls.crt"], "http.key": strings.Replace(files["tls.key"], "\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1)}, "http.key: the private key is encrypted"},
		{map[string]string{"tls.key": strings.ReplaceAll(files["tls.key"], "PRIVATE", "OPENSSH PRIVATE")}, "for SSH"},
		{map[string]string{"tls.key": files["tls.key"][:80]}, "tls.key: the private key is cut off"},
		{map[string]string{"tls.key": files["tls.crt"]}, "tls.key: there is a certificate, but no private key"},
		{map[string]string{"tls.key": "\x30\x81\x87"}, "tls.key: there is no private key in PEM form"},
		{map[string]string{"tls.key": files["tls.crt"] + files["tls.key"], "tls.crt": files["tls.crt"] + files["ca.crt"]}, ""},
		{map[string]string{"http.crt": files["ca.crt"] + files["tls.crt"], "http.key": files["tls.key"]}, "wrong order: the certificate for http.key is number 2"},
		{map[string]string{"root.pub": "\n"}, "there is no root key"},
		{map[string]string{"root.pub": "abc"}, "line 1 is not"},
		{map[string]string{"root.pub": "# ours\r\n" + strings.ReplaceAll(files["root.pub"], "\n", "\r\n")}, ""},
		{map[string]string{"root.pub": files["root.pub"] + files["root.pub"]}, "there twice"},
		{map[string]string{"ca.crt": "\xef\xbb\xbf" + strings.ReplaceAll(files["ca.crt"], "\n", "\r\n")}, ""},
		{map[string]string{"ca.crt": files["ca.crt"] + files["ca.crt"][:200]}, "cut off"},
		{map[string]string{"ca.crt": read(t, other, "n1", "ca.crt")}, "not signed by ca.crt"},
		{map[string]string{"tls.key": read(t, dir, "n2", "tls.key")}, "do not fit together"},
		{map[string]string{"tls.crt": read(t, dir, "n2", "tls.crt"), "tls.key": read(t, dir, "n2", "tls.key")}, "folder of node n2"},
		{map[string]string{"tls.crt": read(t, old, "n1", "tls.crt"), "tls.key": read(t, old, "n1", "tls.key")}, "expired"},
		{map[string]string{"tls.crt": files["ca.crt"]}, "do not fit together"},
		{map[string]string{"http.crt": files["tls.crt"]}, "http.key is missing"},
		{map[string]string{"http.key": files["tls.key"]}, "http.crt is missing"},
		{map[string]string{"http.crt": files["tls.crt"], "http.key": files["tls.key"]}, ""},
		{map[string]string{"http.crt": read(t, old, "n1", "tls.crt"), "http.key": read(t, old, "n1", "tls.key")}, "http.crt has expired"},
	} {
		err := open(c.changed)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%.60q: %v, want %q", c.changed, err, c.want)
		}
		if err != nil && strings.Contains(err.Error(), "PRIVATE") {
			t.Errorf("the error contains a key: %v", err)
		}
	}
	for _, folder := range []string{"", filepath.Join(dir, "nowhere"), filepath.Join(dir, "ca.key")} {
		if _, err := secure.Open(folder, "n1", slog.New(slog.DiscardHandler)); err == nil {
			t.Errorf("folder %q is accepted", folder)
		}
	}
}
