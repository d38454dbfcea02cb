package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"github.com/runlog/runlog/server/secure"
)

// authority is a certificate authority (CA) that signs the certificates of nodes. It has no key if it signs nothing any more.
type authority struct {
	cert *x509.Certificate
	key  crypto.Signer
}

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	nodeLife      = 365 * 24 * time.Hour
	// clockSkew is the time before now at which certificates become valid, because clocks differ.
	clockSkew = time.Hour
)

// newAuthority creates a CA that can sign only the certificates of nodes.
func newAuthority(now time.Time) (*authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "runlog nodes " + now.UTC().Format(time.DateOnly) + " " + rand.Text()[:6]},
		NotBefore:             now.Add(-clockSkew),
		NotAfter:              now.Add(authorityLife),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
		MaxPathLenZero:        true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &authority{cert, key}, err
}

// authorities are the trusted CAs. The first one signs.
type authorities []*authority

// replace does the next one of the three steps in which a new CA replaces the old one, and returns its number. Step 1 adds
// the new CA, step 2 lets it sign, and step 3 removes the old CA. So all nodes can trust the new CA before one of them uses it.
func (list authorities) replace(now time.Time) (authorities, int, error) {
	switch list.step() {
	// No replacement has begun. The old CA stays first, and so still signs.
	case 0:
		next, err := newAuthority(now)
		return authorities{list[0], next}, 1, err
	// The new CA becomes the first. The old one loses its key, which is how step tells step 2 from step 1.
	case 1:
		return authorities{list[1], {cert: list[0].cert}}, 2, nil
	default:
		return list[:1], 3, nil
	}
}

// step returns the last step that was done, or 0 if no CA is being replaced.
func (list authorities) step() int {
	switch {
	case len(list) == 1:
		return 0
	case list[1].key != nil:
		return 1
	}
	return 2
}

// certificates returns the CAs in PEM form.
func (list authorities) certificates() string {
	var b bytes.Buffer
	for _, a := range list {
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw}) // a buffer takes everything
	}
	return b.String()
}

// encode returns the content of ca.key: each certificate, followed by its private key if there is one.
func (list authorities) encode() ([]byte, error) {
	var b bytes.Buffer
	for _, a := range list {
		_ = pem.Encode(&b, &pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
		if a.key != nil {
			key, err := encodeKey(a.key)
			if err != nil {
				return nil, err
			}
			b.Write(key)
		}
	}
	return b.Bytes(), nil
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// decodeAuthorities parses ca.key.
func decodeAuthorities(file []byte) (authorities, error) {
	certs, err := secure.Certificates(file)
	if err != nil {
		return nil, err
	}
	list := make(authorities, len(certs))
	for i, c := range certs {
		list[i] = &authority{cert: c}
	}
	rest := secure.Text(file) // as UTF-8 without a byte-order mark, which an editor can have added
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "PRIVATE KEY" {
			continue
		}
		if err := list.addKey(block.Bytes); err != nil {
			return nil, err
		}
	}
	// If the file has no readable key, this error names the cause, such as a passphrase.
	if err := secure.CheckKeyFile(secure.Text(file)); err != nil {
		return nil, err
	}
	if list[0].key == nil || len(list) > 2 {
		return nil, errors.New("there must be one or two certificates, and a private key for the first one")
	}
	return list, nil
}

// addKey adds a private key to its certificate.
func (list authorities) addKey(der []byte) error {
	parsed, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		return err
	}
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return fmt.Errorf("a key of type %T cannot sign", parsed)
	}
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	for _, a := range list {
		if ok && public.Equal(a.cert.PublicKey) {
			a.key = key
			return nil
		}
	}
	return errors.New("a private key belongs to none of the certificates")
}

// sign creates a node's certificate and key, both in PEM form.
func (a *authority) sign(n Node, now time.Time) (cert, key []byte, err error) {
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: "runlog node " + n.ID},
		NotBefore:   now.Add(-clockSkew),
		NotAfter:    now.Add(nodeLife),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if a.cert.NotAfter.Before(template.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}
	template.URIs = append(template.URIs, secure.NodeURI(n.ID))
	for _, h := range n.Hosts {
		h.addTo(template)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, signer.Public(), a.key)
	if err != nil {
		return nil, nil, err
	}
	key, err = encodeKey(signer)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), key, err
}
