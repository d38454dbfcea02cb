package secure

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// The names of the files in a node's folder.
const (
	FileCA       = "ca.crt"   // the CAs that sign node certificates
	FileCert     = "tls.crt"  // this node's certificate
	FileKey      = "tls.key"  // its private key
	FileRootKeys = "root.pub" // the public halves of the root keys, which are the credentials that may do everything
	FileHTTPCert = "http.crt" // optional: the certificate for HTTPS
	FileHTTPKey  = "http.key" // its private key
)

// names are all files, in the order in which errors name them.
var names = []string{FileCA, FileCert, FileKey, FileRootKeys, FileHTTPCert, FileHTTPKey}

// Files is the checked content of a node's folder. It never changes.
type Files struct {
	nodeID   string
	ca       string // the CAs in PEM form
	cas      *x509.CertPool
	node     tls.Certificate // for other nodes
	http     tls.Certificate // for HTTPS; the same, unless the folder has http.crt
	rootKeys map[string]ed25519.PublicKey
	expires  map[string]time.Time
}

// NodeID returns the id of the node to which the folder belongs.
func (f *Files) NodeID() string { return f.nodeID }

// Expires returns for each file with certificates when the first of them expires.
func (f *Files) Expires() map[string]time.Time { return f.expires }

// contents are the bytes of the files by name. A file that does not exist has no entry.
type contents map[string]string

// readContents reads all files of a folder.
func readContents(dir string) (contents, error) {
	if info, err := os.Stat(dir); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s is not a folder", dir)
	}
	c := contents{}
	for _, name := range names {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		c[name] = string(b)
	}
	return c, nil
}

// Read reads the files of a folder and checks that they are complete, valid at that time, and fit together.
func Read(dir string, now time.Time) (*Files, error) {
	c, err := readContents(dir)
	if err != nil {
		return nil, err
	}
	f, err := c.parse(now)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	return f, nil
}

// parse checks the files and returns their content.
func (c contents) parse(now time.Time) (*Files, error) {
	required := []string{FileCA, FileCert, FileKey, FileRootKeys}
	if c.has(FileHTTPCert) || c.has(FileHTTPKey) {
		required = append(required, FileHTTPCert, FileHTTPKey)
	}
	for _, name := range required {
		switch {
		case len(c) == 0:
			return nil, fmt.Errorf("%s is missing, and so are the others: is this the folder of one node, such as pki/n1?", name)
		case !c.has(name):
			return nil, fmt.Errorf("%s is missing", name)
		}
	}
	// Text converts a file to UTF-8 without a byte-order mark.
	f := &Files{ca: string(Text([]byte(c[FileCA]))), cas: x509.NewCertPool(), expires: map[string]time.Time{}}
	cas, err := Certificates([]byte(c[FileCA]))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", FileCA, err)
	}
	for _, ca := range cas {
		f.cas.AddCert(ca)
	}
	f.expires[FileCA] = earliestExpiry(cas)
	if f.rootKeys, err = parseRootKeys(c[FileRootKeys]); err != nil {
		return nil, fmt.Errorf("%s: %w", FileRootKeys, err)
	}
	if f.node, err = c.pair(FileCert, FileKey, now, f.expires); err != nil {
		return nil, err
	}
	if f.nodeID = NodeID(f.node.Leaf); f.nodeID == "" {
		return nil, fmt.Errorf("%s names no node: it has no URI %s…", FileCert, nodeURI)
	}
	// A node is both the server and the client of other nodes, so its certificate must allow both uses.
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if err := f.verifyChain(f.node.Leaf, chain(f.node)[1:], usage, now); err != nil {
			return nil, fmt.Errorf("%s is not signed by %s: %w", FileCert, FileCA, err)
		}
	}
	f.http = f.node
	if c.has(FileHTTPCert) {
		f.http, err = c.pair(FileHTTPCert, FileHTTPKey, now, f.expires)
	}
	return f, err
}

func (c contents) has(name string) bool {
	_, ok := c[name]
	return ok
}

// pair returns a certificate with its private key. It adds to expires when the first certificate in that file expires.
func (c contents) pair(cert, key string, now time.Time, expires map[string]time.Time) (tls.Certificate, error) {
	list, err := Certificates([]byte(c[cert]))
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", cert, err)
	}
	keyText := Text([]byte(c[key]))
	if err := CheckKeyFile(keyText); err != nil {
		return tls.Certificate{}, fmt.Errorf("%s: %w", key, err)
	}
	pair, err := tls.X509KeyPair(Text([]byte(c[cert])), keyText)
	if err != nil {
		// Find a helpful cause: the key may fit a certificate in the file that is not the first one.
		if i := slices.IndexFunc(list, func(c *x509.Certificate) bool { return certifies(c, keyText) }); i > 0 {
			return tls.Certificate{}, fmt.Errorf("%s has the chain in the wrong order: the certificate for %s is number %d. It must be the first, and each further one must be the issuer of the one before it", cert, key, i+1)
		}
		return tls.Certificate{}, fmt.Errorf("%s and %s do not fit together: %w", cert, key, err)
	}
	expires[cert] = earliestExpiry(list)
	switch leaf := list[0]; {
	case now.After(leaf.NotAfter):
		return tls.Certificate{}, fmt.Errorf("%s has expired on %s", cert, leaf.NotAfter.Format(time.DateTime))
	case now.Before(leaf.NotBefore):
		return tls.Certificate{}, fmt.Errorf("%s is not valid before %s; is this machine's clock right?", cert, leaf.NotBefore.Format(time.DateTime))
	}
	return pair, nil
}

// verifyChain returns an error unless the CAs sign a node's certificate and it is valid at that time.
func (f *Files) verifyChain(leaf *x509.Certificate, others []*x509.Certificate, usage x509.ExtKeyUsage, now time.Time) error {
	between := x509.NewCertPool()
	for _, c := range others {
		between.AddCert(c)
	}
	_, err := leaf.Verify(x509.VerifyOptions{Roots: f.cas, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: now})
	return err
}
