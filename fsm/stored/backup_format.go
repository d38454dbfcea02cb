package stored

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// This file writes and checks backups. A backup is an export, which is the whole replicated state, between a header that says
// where it comes from and a trailer with a checksum:
//
//	magic     8 bytes   "RUNLOGB1"
//	length    uint32    of the header, big endian as all numbers
//	header    JSON      [BackupInfo]
//	export    (export_format.go)
//	magic     8 bytes   "RUNLOGBE"
//	length    uint64    of everything before this trailer
//	digest    uint64    xxHash64 of everything before it, the trailer's first 16 bytes included
const (
	backupMagic   = "RUNLOGB1"
	backupEnd     = "RUNLOGBE"
	backupFormat  = 1
	trailerBytes  = 24
	maxHeaderSize = 64 << 10
)

// BackupInfo is a backup's header.
type BackupInfo struct {
	Format    int    `json:"format"`
	ClusterID string `json:"clusterId"`
	// Index and Term are of the last log entry that the state includes, LogTime is its time in Unix
	// milliseconds.
	Index   uint64 `json:"index"`
	Term    uint64 `json:"term"`
	LogTime int64  `json:"logTime"`
	// StateHash is what every node has at that index, in hex.
	StateHash string `json:"stateHash"`
	Level     uint64 `json:"level"`
	Runs      uint64 `json:"runs"` // including deleted ones
	// Secure says whether every request to the node needed a credential. It is nil if that is not known: the cluster was
	// in transition, or an older version made the backup.
	Secure *bool `json:"secure,omitempty"`

	// Digest is the checksum in the trailer, which identifies the backup. It is not part of the header.
	Digest uint64 `json:"-"`
	// Keys are the access keys in the state. They are not part of the header, and only a restore sets them.
	Keys []*command.Key `json:"-"`
	// ArchivedRuns is the number of runs whose events are not in the backup, but in the archive. Only a restore sets it.
	ArchivedRuns uint64 `json:"-"`
	// OpenRuns is the number of runs that have not ended, and Paused is [command.Agents.Paused]. Only a restore sets them.
	OpenRuns uint64 `json:"-"`
	Paused   bool   `json:"-"`
}

// WasSecure reports whether a restored backup is of a secure cluster. If the header does not say it, the cluster counts as
// secure if it has an access key.
func (i *BackupInfo) WasSecure() bool {
	if i.Secure != nil {
		return *i.Secure
	}
	return len(i.Keys) > 0
}

// Backup writes what is stored at this moment. level is that of the cluster's commands.
func (st *Store) Backup(ctx context.Context, w io.Writer, level event.Level) error {
	return st.BackupNoting(ctx, w, level, nil)
}

// BackupNoting is like [Store.Backup], and records secure as [BackupInfo.Secure].
func (st *Store) BackupNoting(ctx context.Context, w io.Writer, level event.Level, secure *bool) error {
	return st.BackupReading(ctx, w, level, secure, nil)
}

// BackupReading is like [Store.BackupNoting]. If read is not nil, the backup has the events of archived runs instead of
// their pointers.
func (st *Store) BackupReading(ctx context.Context, w io.Writer, level event.Level, secure *bool, read BlockReader) error {
	b := backupWriter{w: w, digest: xxhash.New()}
	err := st.export(ctx, &b, func(mt *Meta) error { return b.header(mt, uint64(level), secure) }, read)
	if err != nil {
		return err
	}
	return b.trailer()
}

// backupWriter passes bytes on to w, and keeps their number and their checksum for the trailer.
type backupWriter struct {
	w      io.Writer
	digest *xxhash.Digest
	size   uint64
}

// Write implements io.Writer.
func (b *backupWriter) Write(p []byte) (int, error) {
	b.digest.Write(p)
	b.size += uint64(len(p))
	return b.w.Write(p)
}

func (b *backupWriter) header(mt *Meta, level uint64, secure *bool) error {
	// mt.Names counts the run ids that are in use.
	h, err := json.Marshal(BackupInfo{
		Format: backupFormat, ClusterID: mt.ClusterID, Index: mt.Index, Term: mt.Term, LogTime: int64(mt.Now),
		StateHash: fmt.Sprintf("%016x", mt.StateHash), Level: level, Runs: mt.Names, Secure: secure,
	})
	if err != nil {
		return err
	}
	_, err = b.Write(append(binary.BigEndian.AppendUint32([]byte(backupMagic), uint32(len(h))), h...))
	return err
}

func (b *backupWriter) trailer() error {
	if _, err := b.Write(binary.BigEndian.AppendUint64([]byte(backupEnd), b.size)); err != nil {
		return err
	}
	_, err := b.w.Write(binary.BigEndian.AppendUint64(nil, b.digest.Sum64()))
	return err
}

// errBackupVersion is the error of an intact backup whose format this version does not know.
var errBackupVersion = errors.New("the backup has a format that only a newer version of runlog can read")

// otherFormats are files that people mistake for a backup, by their first bytes.
var otherFormats = []struct{ magic, advice string }{
	{"\x1f\x8b", "it is compressed with gzip. Unpack it first: gunzip"},
	{"\x28\xb5\x2f\xfd", "it is compressed with zstd. Unpack it first: unzstd"},
	{"\xfd7zXZ", "it is compressed with xz. Unpack it first: unxz"},
	{"BZh", "it is compressed with bzip2. Unpack it first: bunzip2"},
	{"PK\x03\x04", "it is a zip archive. Unpack it first: unzip"},
	{"{", "it contains JSON, perhaps the error with which a node responded to the request for a backup"},
}

// backupSize returns the size of a file that begins or ends like a backup. Any other file is not a damaged backup, and
// the error says what it is.
func backupSize(f *os.File) (int64, error) {
	stat, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if !stat.Mode().IsRegular() {
		return 0, errors.New("a backup must be a regular file, because it is read several times. It cannot be a directory or a pipe")
	}
	size := stat.Size()
	first, last := make([]byte, min(size, 512)), make([]byte, min(size, trailerBytes))
	_, err = f.ReadAt(first, 0)
	if _, errLast := f.ReadAt(last, size-int64(len(last))); err != nil || errLast != nil {
		return 0, cmp.Or(err, errLast)
	}
	head := string(first)
	// One of the two marks is enough, because the other end can be damaged. A file can also be cut off within the first mark.
	if strings.HasPrefix(backupMagic, head[:min(len(head), len(backupMagic))]) || bytes.HasPrefix(last, []byte(backupEnd)) {
		return size, nil
	}
	for _, other := range otherFormats {
		if strings.HasPrefix(head, other.magic) {
			return 0, fmt.Errorf("this file is not a backup: %s", other.advice)
		}
	}
	if strings.HasPrefix(head[min(len(head), 257):], "ustar") { // the magic of a tar archive, at its offset
		return 0, errors.New("this file is not a backup: it is a tar archive. Unpack it first: tar -xf")
	}
	return 0, errors.New("this file is not a backup: it does not begin with " + backupMagic)
}

// OpenBackup checks a backup's envelope and every byte of it, and returns its export.
func OpenBackup(f *os.File) (info BackupInfo, export io.Reader, err error) {
	size, err := backupSize(f)
	if err != nil {
		return info, nil, err
	}
	bad := func(why string) (BackupInfo, io.Reader, error) {
		return info, nil, fmt.Errorf("%w: %s", ErrDamaged, why)
	}
	if size < int64(len(backupMagic))+4+trailerBytes {
		return bad("the backup was cut off")
	}
	var trailer [trailerBytes]byte
	if _, err := f.ReadAt(trailer[:], size-trailerBytes); err != nil {
		return info, nil, err
	}
	if string(trailer[:8]) != backupEnd || binary.BigEndian.Uint64(trailer[8:]) != uint64(size-trailerBytes) {
		return bad("the backup was cut off, or has more bytes at its end")
	}
	// The checksum covers all bytes except its own 8.
	digest := xxhash.New()
	if _, err := io.Copy(digest, io.NewSectionReader(f, 0, size-8)); err != nil {
		return info, nil, err
	}
	if digest.Sum64() != binary.BigEndian.Uint64(trailer[16:]) {
		return bad("the backup's checksum does not match")
	}
	// lead is what comes before the header: the magic, and the header's length.
	lead := make([]byte, len(backupMagic)+4)
	if _, err := f.ReadAt(lead, 0); err != nil {
		return info, nil, err
	}
	headerSize := int64(binary.BigEndian.Uint32(lead[8:]))
	// The checksum is correct, so a header that cannot be read is no damage. It comes from a newer version.
	if string(lead[:8]) != backupMagic || headerSize > maxHeaderSize || int64(len(lead))+headerSize > size-trailerBytes {
		return info, nil, errBackupVersion
	}
	headerJSON := make([]byte, headerSize)
	if _, err := f.ReadAt(headerJSON, int64(len(lead))); err != nil {
		return info, nil, err
	}
	if err := json.Unmarshal(headerJSON, &info); err != nil || info.Format != backupFormat {
		return info, nil, errBackupVersion
	}
	info.Digest = digest.Sum64()
	begin := int64(len(lead)) + headerSize
	return info, io.NewSectionReader(f, begin, size-trailerBytes-begin), nil
}

// CheckBackup reads a backup whole, and fails with [ErrDamaged] unless all its checksums fit.
func CheckBackup(f *os.File) (BackupInfo, error) {
	info, export, err := OpenBackup(f)
	if err == nil {
		err = VerifyExport(export)
	}
	return info, err
}
