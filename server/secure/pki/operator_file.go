package pki

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/server/secure"
)

// operator is the content of operator.json, the file that `runlog secure` writes for the people who operate a cluster. Clients
// read the first three fields, this package reads all.
//
// The root key is the operator's access key. The nodes have only its public half, in their file root.pub. To replace the key,
// the operator runs `runlog secure --new-root` three times, and each call does one step: see [operator.replaceKey].
type operator struct {
	Servers []string `json:"servers"` // URLs of the nodes
	CA      string   `json:"ca"`      // the CAs in PEM form
	Key     string   `json:"key"`     // the root key
	// NextKey is the new root key between steps 1 and 2. Step 2 moves it into Key.
	NextKey string `json:"nextKey,omitempty"`
	// OldKey is the public half of the replaced root key between steps 2 and 3. Step 3 removes it.
	OldKey string `json:"oldKey,omitempty"`
	Nodes  []Node `json:"nodes"`
}

func decodeOperator(file []byte) (*operator, error) {
	var o operator
	if err := json.Unmarshal(secure.Text(file), &o); err != nil {
		return nil, err
	}
	for _, n := range o.Nodes {
		if err := checkID(n.ID); err != nil {
			return nil, err
		}
	}
	_, err := publicLine(o.Key)
	return &o, errors.Join(err, checkAddresses(o.Nodes))
}

// replaceKey does the next one of the three steps in which a new root key replaces the old one, and returns its number. Step 1
// creates the new key, so that the nodes learn it. Step 2 gives it to the clients. Step 3 makes the nodes forget the old key.
func (o *operator) replaceKey() int {
	// Each case names the last step that was done, and does the following one.
	switch o.lastStep() {
	case 1:
		o.OldKey, _ = publicLine(o.Key)
		o.Key, o.NextKey = o.NextKey, ""
		return 2
	case 2:
		o.OldKey = ""
		return 3
	default:
		o.NextKey = accesskey.New().Text()
		return 1
	}
}

// lastStep returns the last step that was done, or 0 if no root key is being replaced.
func (o *operator) lastStep() int {
	switch {
	case o.NextKey != "":
		return 1
	case o.OldKey != "":
		return 2
	}
	return 0
}

// rootKeys returns the content of root.pub.
func (o *operator) rootKeys() (string, error) {
	line, err := publicLine(o.Key)
	if err != nil {
		return "", err
	}
	lines := []string{line}
	if o.NextKey != "" {
		if line, err = publicLine(o.NextKey); err != nil {
			return "", err
		}
		lines = append(lines, line)
	}
	if o.OldKey != "" {
		lines = append(lines, o.OldKey)
	}
	return strings.Join(lines, "\n") + "\n", nil
}

// setNodes replaces, adds and removes nodes. Servers that somebody added to the file stay.
func (o *operator) setNodes(set []Node, remove []string) error {
	addedServers := slices.DeleteFunc(o.Servers, func(url string) bool {
		return slices.ContainsFunc(o.Nodes, func(n Node) bool { return n.url() == url })
	})
	for _, id := range remove {
		at := slices.IndexFunc(o.Nodes, func(n Node) bool { return n.ID == id })
		if at < 0 {
			return fmt.Errorf("there is no node %s", id)
		}
		o.Nodes = slices.Delete(o.Nodes, at, at+1)
	}
	for _, n := range set {
		if slices.ContainsFunc(slices.Concat(o.Nodes, set), func(other Node) bool { return other.ID != n.ID && strings.EqualFold(other.ID, n.ID) }) {
			return fmt.Errorf("there is another node whose id differs from %s only in capital letters: some systems would use one folder for both", n.ID)
		}
		if at := slices.IndexFunc(o.Nodes, func(have Node) bool { return have.ID == n.ID }); at >= 0 {
			o.Nodes[at] = n
		} else {
			o.Nodes = append(o.Nodes, n)
		}
	}
	if len(o.Nodes) == 0 {
		return errors.New("there is no node: name each with --node ID=HOST")
	}
	o.Servers = nil
	for _, n := range o.Nodes {
		o.Servers = append(o.Servers, n.url())
	}
	o.Servers = append(o.Servers, addedServers...)
	return checkAddresses(o.Nodes)
}

func (n Node) url() string { return "https://" + n.Hosts[0].String() }

// publicLine returns a key's line in root.pub.
func publicLine(key string) (string, error) {
	k, err := accesskey.Parse(key)
	if err != nil {
		return "", fmt.Errorf("the root key %w", err)
	}
	return secure.RootKeyLine(k), nil
}
