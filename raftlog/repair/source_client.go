package repair

import (
	"context"
	"errors"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Lenders is the client with which a damaged node fetches a snapshot from the other nodes. Each of them has a [Lender], which
// serves a copy of its state. An error means that the called node cannot help now, unless the error is [Final]. Each call
// returns at the latest when ctx ends.
type Lenders interface {
	// LogEnd returns the last index of the log of the node at addr. That node must be the leader, and a majority must
	// have confirmed this after the request.
	LogEnd(ctx context.Context, addr raft.ServerAddress) (uint64, error)
	// OpenCopy asks the node at addr for a copy of its state. borrower is the id of the damaged node. The state must include
	// the log entry with the index atLeast.
	OpenCopy(ctx context.Context, addr raft.ServerAddress, borrower string, atLeast uint64) (Copy, error)
	// ReadCopy returns the piece at offset of an open copy, or an empty one at its end. Pieces are read in order.
	ReadCopy(ctx context.Context, addr raft.ServerAddress, id uint64, offset int64) (Piece, error)
}

// Final marks an error that neither time nor another node can solve. It ends the repair.
func Final(err error) error { return finalError{err} }

type finalError struct{ error }

func (f finalError) Unwrap() error { return f.error }

func isFinal(err error) bool {
	_, ok := errors.AsType[finalError](err)
	return ok
}

// Copy describes the snapshot that a node has opened as a copy of its state. Nodes exchange it, so the fields keep
// their names.
type Copy struct {
	ID                 uint64
	Index, Term        uint64
	Configuration      []byte
	ConfigurationIndex uint64
	Size               int64
}

// Piece contains consecutive bytes of a copy, or none at its end. Nodes exchange it, so the fields keep their names.
type Piece struct {
	Data []byte
	CRC  uint32 // CRC-32C of Data
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (p *Piece) checksumMatches() bool { return crc32.Checksum(p.Data, castagnoli) == p.CRC }
