package repair

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// This file is the healthy node's side of a repair: it serves a snapshot of its state in pieces. A "copy" is such a snapshot
// while one other node reads it.

// copyChunk is how much of a state one response contains.
const copyChunk = 1 << 20

// copyIdleTimeout is how long a copy is kept if the other node asks for no more pieces.
const copyIdleTimeout = 30 * time.Second

// Lender gives this node's state to nodes that repair themselves, one at a time, because each copy needs a temporary
// file with the size of the state. The zero value is ready to use.
type Lender struct {
	mu     sync.Mutex
	id     uint64 // of the current copy
	to     string // the node that reads it
	file   io.ReadCloser
	offset int64
	expire *time.Timer
}

// Open opens a copy for the node to, with the snapshot that open returns. If another node has an open copy, it
// returns an error and does not call open.
func (l *Lender) Open(to string, open func() (*raft.SnapshotMeta, io.ReadCloser, error)) (Copy, error) {
	// The lock is held during the export, which can take minutes. Another node should ask elsewhere instead of waiting.
	if !l.mu.TryLock() {
		return Copy{}, errors.New("this node is already helping another node")
	}
	defer l.mu.Unlock()
	if l.file != nil && l.to != to {
		return Copy{}, fmt.Errorf("this node is already helping node %s", l.to)
	}
	// If the same node asks again, its earlier copy is closed.
	l.release()
	meta, file, err := open()
	if err != nil {
		return Copy{}, err
	}
	l.id++
	l.to, l.file, l.offset = to, file, 0
	id := l.id
	l.expire = time.AfterFunc(copyIdleTimeout, func() { l.closeCopy(id) })
	return Copy{
		ID: id, Index: meta.Index, Term: meta.Term, Size: meta.Size,
		Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
	}, nil
}

// Read returns the next piece of an open copy. An empty piece marks the end, and closes the copy.
func (l *Lender) Read(id uint64, offset int64) (Piece, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil || l.id != id || l.offset != offset {
		return Piece{}, errors.New("this copy is closed, or the pieces were requested in the wrong order")
	}
	l.expire.Reset(copyIdleTimeout)
	b := make([]byte, copyChunk)
	read, err := io.ReadFull(l.file, b)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return Piece{}, err
	}
	l.offset += int64(read)
	if read == 0 {
		l.release()
	}
	return Piece{Data: b[:read], CRC: crc32.Checksum(b[:read], castagnoli)}, nil
}

// closeCopy closes the copy with that id.
func (l *Lender) closeCopy(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.id == id {
		l.release()
	}
}

// release closes the copy. The caller has l.mu.
func (l *Lender) release() {
	if l.file != nil {
		l.expire.Stop()
		l.file.Close()
		l.file = nil
	}
}

// Close closes the open copy, if there is one.
func (l *Lender) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release()
}
