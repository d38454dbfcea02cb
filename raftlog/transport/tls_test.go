package transport

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/server/secure"
	"github.com/runlog/runlog/server/secure/pki"
)

// createPKI creates or renews the folders of n1 and n2 below dir.
func createPKI(t *testing.T, dir string) {
	t.Helper()
	nodes, err := pki.ParseNodes([]string{"n1=127.0.0.1:1", "n2=127.0.0.1:2"})
	if err == nil {
		_, err = pki.Create(pki.Request{Dir: dir, Nodes: nodes, Now: time.Now()})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func openFolder(t *testing.T, dir, id string) *secure.Folder {
	t.Helper()
	f, err := secure.Open(filepath.Join(dir, id), id, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// unnamed returns a certificate of the CA in dir that names no node.
func unnamed(t *testing.T, dir string) tls.Certificate {
	t.Helper()
	file, err := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	ca, err := tls.X509KeyPair(file, file)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, ca.Leaf, key.Public(), ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// TestOnlyNodeCertificatesConnect: only a connection with TLS 1.3 and a node's certificate of the cluster reaches the servers.
func TestOnlyNodeCertificatesConnect(t *testing.T) {
	t.Parallel()
	dir, foreign := t.TempDir(), t.TempDir()
	createPKI(t, dir)
	createPKI(t, foreign)
	n, err := Listen("127.0.0.1:0", "", willing{}, Security{Certificates: openFolder(t, dir, "n1")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	served := make(chan string)
	go func() {
		for {
			c, err := n.Peers().Accept()
			if err != nil {
				close(served)
				return
			}
			served <- NodeOf(c)
			c.Close()
		}
	}()
	addr := string(n.Raft().LocalAddr())
	good := openFolder(t, dir, "n2").NodeClient()
	for name, change := range map[string]func(*tls.Config){
		"no certificate":                    func(c *tls.Config) { c.Certificates = nil },
		"a certificate of another CA":       func(c *tls.Config) { c.Certificates = openFolder(t, foreign, "n2").NodeClient().Certificates },
		"a certificate that names no node":  func(c *tls.Config) { c.Certificates = []tls.Certificate{unnamed(t, dir)} },
		"TLS 1.2 with a node's certificate": func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS12, tls.VersionTLS12 },
		"":                                  func(*tls.Config) {},
	} {
		conf := good.Clone()
		change(conf)
		c, err := tls.Dial("tcp", addr, conf)
		if err == nil {
			if _, err = c.Write([]byte{streamPeers}); err == nil && name != "" {
				_, err = c.Read(make([]byte, 1)) // with TLS 1.3, the response says that the certificate is rejected
			}
		}
		if name == "" {
			if named := <-served; err != nil || named != "n2" {
				t.Errorf("a node: %q, %v", named, err)
			}
		} else if err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", name, err)
		}
		if c != nil {
			c.Close()
		}
	}
	plain, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if _, err := plain.Write([]byte{streamPeers, 0, 0, 0, 0}); err != nil {
		t.Fatal(err)
	}
	if b, _ := io.ReadAll(plain); len(b) > 7 { // an alert of TLS
		t.Errorf("a plain connection got %q", b)
	}
	caller := Dial(Security{Certificates: openFolder(t, foreign, "n2")})
	if c, err := caller(t.Context(), raft.ServerAddress(addr)); err == nil {
		c.Close()
		t.Error("a node accepts the server of another cluster")
	}
	n.Close()
	if named, more := <-served; more {
		t.Errorf("a stranger reached the server as %q", named)
	}
}

// TestConnectionsWithoutCertificateAreLimited: at most 1,000 connections can wait without a certificate, each for 5 s.
func TestConnectionsWithoutCertificateAreLimited(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		createPKI(t, dir)
		n := &TCP{tlsLayer: newTLSLayer(Security{Certificates: openFolder(t, dir, "n1")}), logger: slog.New(slog.DiscardHandler)}
		began := time.Now()
		var waiting sync.WaitGroup
		for i := range maxPendingHandshakes {
			ours, theirs := net.Pipe()
			waiting.Go(func() {
				defer ours.Close()
				if _, _, err := n.open(ours); err == nil || time.Since(began) != 5*time.Second {
					t.Errorf("a silent connection ended after %s: %v", time.Since(began), err)
				}
			})
			if i%2 == 0 { // some begin a handshake and then stop
				waiting.Go(func() { _, _ = theirs.Write([]byte{22, 3, 1}) })
			}
		}
		synctest.Wait()
		ours, theirs := net.Pipe()
		if _, _, err := n.open(ours); !errors.Is(err, errTooManyHandshakes) || time.Since(began) > 0 {
			t.Errorf("connection 1,001: %v", err)
		}
		theirs.Close()
		waiting.Wait()
		ours, theirs = net.Pipe()
		go func() {
			c := tls.Client(theirs, openFolder(t, dir, "n2").NodeClient())
			_, _ = c.Write([]byte{streamPeers})
		}()
		c, kind, err := n.open(ours)
		if err != nil || kind != streamPeers {
			t.Fatalf("a node after them: %d, %v", kind, err)
		}
		c.Close()
	})
}

// TestUncoveredConnectionsEnd: a connection ends within a minute after ca.crt stops covering its certificate. It stays open when
// certificates are renewed.
func TestUncoveredConnectionsEnd(t *testing.T) {
	t.Parallel()
	dir, next := t.TempDir(), t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		createPKI(t, dir)
		createPKI(t, next)
		folder := openFolder(t, dir, "n1")
		s := newTLSLayer(Security{Certificates: folder})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { folder.Watch(ctx) })
		running.Go(func() { s.run(ctx.Done()) })
		ours, theirs := net.Pipe()
		go func() { _ = tls.Client(theirs, openFolder(t, dir, "n2").NodeClient()).Handshake() }()
		c, err := s.accept(ours)
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan time.Time, 1)
		running.Go(func() {
			_, _ = c.Read(make([]byte, 1))
			ended <- time.Now()
		})
		createPKI(t, dir) // the same CA
		time.Sleep(time.Hour)
		synctest.Wait()
		if len(ended) > 0 {
			t.Fatal("the connection ended although its certificate is valid")
		}
		replaced := time.Now()
		if err := os.CopyFS(filepath.Join(dir, "new"), os.DirFS(filepath.Join(next, "n1"))); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"ca.crt", "tls.crt", "tls.key"} {
			if err := os.Rename(filepath.Join(dir, "new", name), filepath.Join(dir, "n1", name)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if len(ended) == 0 || (<-ended).Sub(replaced) > time.Minute {
			t.Errorf("the connection did not end within a minute")
		}
		cancel()
		c.Close()
		theirs.Close()
		running.Wait()
	})
}

// TestTransitionToTLS: while not all nodes know TLS, every node reaches every other one, with TLS where both know it.
func TestTransitionToTLS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	createPKI(t, dir)
	modes := map[string]Security{
		"open":       {},
		"transition": {Certificates: openFolder(t, dir, "n1"), Transition: true},
		"secure":     {Certificates: openFolder(t, dir, "n2")},
	}
	for at, server := range modes {
		n, err := Listen("127.0.0.1:0", "", willing{}, server, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		for from, client := range modes {
			if at == "open" && from == "secure" || at == "secure" && from == "open" {
				continue // these never meet
			}
			c, err := Dial(client)(t.Context(), n.Raft().LocalAddr())
			if err != nil {
				t.Errorf("from %s to %s: %v", from, at, err)
				continue
			}
			served, err := n.Peers().Accept()
			if err != nil {
				t.Fatal(err)
			}
			if protected := at != "open" && from != "open"; (NodeOf(c) != "") != protected || (NodeOf(served) != "") != protected {
				t.Errorf("from %s to %s: TLS with %q and %q", from, at, NodeOf(c), NodeOf(served))
			}
			go func() { _, _ = c.Write([]byte("hello")) }()
			b := make([]byte, 5)
			if _, err := io.ReadFull(served, b); err != nil || string(b) != "hello" {
				t.Errorf("from %s to %s: %q, %v", from, at, b, err)
			}
			c.Close()
			served.Close()
		}
	}
}
