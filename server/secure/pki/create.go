package pki

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/server/secure"
)

// [Create] reads the files of an earlier call, applies a [Request] to them, and writes all files again. The file ca.key has the
// certificate authorities (CAs, "cas" in the code), of which the first one signs. The file operator.json ([operator]) has the
// list of nodes and the root key, which is the operator's access key.
//
// To replace the CA or the root key takes three calls. Step 1 adds the new one, so that the nodes learn it. Step 2 puts it into
// use. Step 3 removes the old one.

// The names of the files beside the nodes' folders.
const (
	FileAuthority = "ca.key"
	FileOperator  = "operator.json"
)

// Request says what to create.
type Request struct {
	Dir     string   // where the files are or will be
	Nodes   []Node   // new nodes, and those whose hosts change
	Remove  []string // ids of nodes that get no certificate any more
	NewCA   bool     // do the next step of replacing the CA
	NewRoot bool     // do the next step of replacing the root key
	Now     time.Time
}

// Result says what was created.
type Result struct {
	Nodes          []Node
	Until, CAUntil time.Time // when the certificates of the nodes and the signing CA expire
	// CAStep and RootStep are the steps, out of three, that a replacement has reached with this call or before. 0: there is none.
	CAStep, RootStep int
}

// Create creates the files, or renews those of an earlier call. Every node gets a new certificate.
func Create(r Request) (*Result, error) {
	cas, o, err := r.read()
	if err != nil {
		return nil, err
	}
	if err := o.setNodes(r.Nodes, r.Remove); err != nil {
		return nil, err
	}
	result := &Result{Nodes: o.Nodes}
	if r.NewCA && cas != nil {
		if cas, result.CAStep, err = cas.replace(r.Now); err != nil {
			return nil, err
		}
	}
	if cas == nil {
		first, err := newAuthority(r.Now)
		if err != nil {
			return nil, err
		}
		cas = authorities{first}
	}
	if !r.NewCA {
		result.CAStep = cas.step()
	}
	switch {
	// This is the first call, or operator.json is lost and --new-root was given. There is no old key to replace.
	case o.Key == "":
		o.Key = accesskey.New().Text()
	case r.NewRoot:
		result.RootStep = o.replaceKey()
	default:
		result.RootStep = o.lastStep()
	}
	o.CA = cas.certificates()
	result.Until, result.CAUntil = r.Now.Add(nodeLife), cas[0].cert.NotAfter
	if result.CAUntil.Before(r.Now) {
		return nil, fmt.Errorf("the CA has expired on %s: create a new one in another folder (--out)", result.CAUntil.Format(time.DateOnly))
	}
	if result.CAUntil.Before(result.Until) {
		result.Until = result.CAUntil
	}
	return result, r.write(cas, o)
}

// read returns the state of earlier calls. The authorities are nil and the operator is empty if there was none.
func (r *Request) read() (authorities, *operator, error) {
	key, err := readFile(r.Dir, FileAuthority)
	if err != nil {
		return nil, nil, err
	}
	operatorJSON, err := readFile(r.Dir, FileOperator)
	if err != nil {
		return nil, nil, err
	}
	// Without ca.key, this should be the first call. Make sure that the folder is not one in use.
	if key == nil {
		if cert, err := readFile(r.Dir, secure.FileCert); cert != nil || err != nil {
			return nil, nil, errors.Join(err, fmt.Errorf("%s is the folder of a node: name the folder above it with --out", r.Dir))
		}
		return nil, &operator{}, r.checkUnused(operatorJSON != nil)
	}
	cas, err := decodeAuthorities(key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", filepath.Join(r.Dir, FileAuthority), err)
	}
	if operatorJSON == nil {
		if !r.NewRoot {
			return nil, nil, fmt.Errorf("%s has no %s: put it back, or create a new root key with --new-root and name all nodes", r.Dir, FileOperator)
		}
		return cas, &operator{}, nil
	}
	o, err := decodeOperator(operatorJSON)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", filepath.Join(r.Dir, FileOperator), err)
	}
	return cas, o, nil
}

// checkUnused returns an error if the folder has files that another CA has signed. New ones would not fit to them.
func (r *Request) checkUnused(hasOperatorFile bool) error {
	used := hasOperatorFile
	for _, n := range r.Nodes {
		cert, err := readFile(filepath.Join(r.Dir, n.ID), secure.FileCert)
		if err != nil {
			return err
		}
		used = used || cert != nil
	}
	if used {
		return fmt.Errorf("%s has certificates but no %s: put it back, or name another folder with --out", r.Dir, FileAuthority)
	}
	return nil
}

// readFile returns nil if the file does not exist.
func readFile(dir, name string) ([]byte, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// write writes first the files that describe everything, then the folders of the nodes.
func (r *Request) write(cas authorities, o *operator) error {
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	key, err := cas.encode()
	if err != nil {
		return err
	}
	operatorJSON, err := json.MarshalIndent(o, "", "  ")
	if err != nil {
		return err
	}
	err = errors.Join(
		durable.WriteSecret(filepath.Join(r.Dir, FileAuthority), key),
		durable.WriteSecret(filepath.Join(r.Dir, FileOperator), append(operatorJSON, '\n')),
	)
	for _, id := range r.Remove {
		err = errors.Join(err, os.RemoveAll(filepath.Join(r.Dir, id)))
	}
	if err != nil {
		return err
	}
	rootKeys, err := o.rootKeys()
	if err != nil {
		return err
	}
	for _, n := range o.Nodes {
		if err := r.writeNode(n, cas, rootKeys); err != nil {
			return err
		}
	}
	return nil
}

func (r *Request) writeNode(n Node, cas authorities, rootKeys string) error {
	cert, key, err := cas[0].sign(n, r.Now)
	if err != nil {
		return fmt.Errorf("node %s: %w", n.ID, err)
	}
	dir := filepath.Join(r.Dir, n.ID)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(
		durable.WriteFile(filepath.Join(dir, secure.FileCA), []byte(cas.certificates())),
		durable.WriteSecret(filepath.Join(dir, secure.FileKey), key),
		durable.WriteFile(filepath.Join(dir, secure.FileCert), cert),
		durable.WriteFile(filepath.Join(dir, secure.FileRootKeys), []byte(rootKeys)),
	)
}
