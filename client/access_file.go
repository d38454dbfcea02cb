package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/runlog/runlog/internal/textfile"
)

// Access is how a program reaches a secure cluster: the content of an access file. `runlog secure pki` writes one for the
// operator, operator.json.
type Access struct {
	Servers []string `json:"servers"` // URLs of the nodes
	CA      string   `json:"ca"`      // the CAs (certificate authorities) of the cluster in PEM form
	Key     string   `json:"key"`     // the program's key
	Ticket  string   `json:"ticket"`  // instead of a key: a short-lived credential with a part of a key's permissions
}

// ReadAccess reads an access file. A file that contains only a key or a ticket is also accepted.
func ReadAccess(path string) (*Access, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := textfile.ReadAll(io.LimitReader(f, 1<<20))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	a := new(Access)
	if text := strings.TrimSpace(string(b)); strings.HasPrefix(text, "{") {
		if err := json.Unmarshal(b, a); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	} else {
		// The file has only a credential. It can be a key, too: the client sends keys and tickets in the same way.
		a.Ticket = text
	}
	if _, err := a.credential(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return a, nil
}

// credential returns the key or the ticket. Errors never contain it.
func (a *Access) credential() (string, error) {
	key, ticket := strings.TrimSpace(a.Key), strings.TrimSpace(a.Ticket)
	switch credential := key + ticket; {
	case credential == "":
		return "", errors.New("there is no key and no ticket")
	case key != "" && ticket != "":
		return "", errors.New("there are both a key and a ticket")
	case strings.ContainsFunc(credential, func(r rune) bool { return r <= ' ' || r > '~' }):
		// The credential goes into an HTTP header. Keys and tickets have only printable ASCII characters, without spaces.
		return "", errors.New("the key or ticket has a space or a character outside ASCII. A file must have only the key, or only JSON")
	default:
		return credential, nil
	}
}

// apply uses the access file for everything that cfg does not set.
func (a *Access) apply(cfg *Config) (credential string, err error) {
	if credential, err = a.credential(); err != nil {
		return "", fmt.Errorf("client: access: %w", err)
	}
	if len(cfg.Servers) == 0 {
		cfg.Servers = a.Servers
	}
	if a.CA != "" && cfg.TLS == nil && cfg.HTTPClient == nil {
		cfg.TLS, err = TrustCA(a.CA)
	}
	return credential, err
}
