// Package encoding writes and reads the binary fields of Raft entries, stored values and checkpoints. All numbers are
// varints as in encoding/binary, or 8 bytes in big-endian order. A string or byte slice follows its length, a uvarint.
// These bytes are stored, so they must not change.
package encoding
