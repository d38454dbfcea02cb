package secure

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/runlog/runlog/event/accesskey"
)

// The format of root.pub. A root key is an access key that nodes know from this file instead of from the replicated
// state.

// RootKeyLine returns the line of root.pub for a root key.
func RootKeyLine(key accesskey.Key) string {
	public := key.Public()
	return string(key.ID) + " " + base64.RawURLEncoding.EncodeToString(public[:])
}

// parseRootKeys parses root.pub: one line "<id> <public half in base64url>" for each root key. Empty lines and lines
// that begin with # are ignored.
func parseRootKeys(file string) (map[string]ed25519.PublicKey, error) {
	keys := map[string]ed25519.PublicKey{}
	n := 0
	// Text converts the file to UTF-8 without a byte-order mark.
	for line := range strings.Lines(string(Text([]byte(file)))) {
		n++
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) != 2 || !accesskey.CheckID(fields[0]) {
			return nil, fmt.Errorf("line %d is not \"<id> <public half>\"", n)
		}
		public, err := base64.RawURLEncoding.Strict().DecodeString(strings.TrimRight(fields[1], "="))
		if err != nil || len(public) != ed25519.PublicKeySize {
			return nil, fmt.Errorf("line %d: the public half is not %d bytes in base64url", n, ed25519.PublicKeySize)
		}
		if _, twice := keys[fields[0]]; twice {
			return nil, fmt.Errorf("line %d: key %s is there twice", n, fields[0])
		}
		keys[fields[0]] = public
	}
	if len(keys) == 0 {
		return nil, errors.New("there is no root key")
	}
	return keys, nil
}
