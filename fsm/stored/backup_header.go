package stored

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

// ReadBackupInfo reads only the header of a backup. It checks no checksum, because that is at the end of the backup.
// If r does not begin with a header, the error wraps [ErrDamaged].
func ReadBackupInfo(r io.Reader) (BackupInfo, error) {
	var info BackupInfo
	damaged := fmt.Errorf("%w: the backup has no valid header", ErrDamaged)
	read := func(n int) ([]byte, error) {
		b, err := io.ReadAll(io.LimitReader(r, int64(n)))
		if err == nil && len(b) < n {
			err = damaged
		}
		return b, err
	}
	// A backup begins with backupMagic, the length of the header in 4 bytes, and the header as JSON.
	head, err := read(len(backupMagic) + 4)
	if err != nil {
		return info, err
	}
	n := binary.BigEndian.Uint32(head[len(backupMagic):])
	if string(head[:len(backupMagic)]) != backupMagic || n > maxHeaderSize {
		return info, damaged
	}
	header, err := read(int(n))
	if err == nil && json.Unmarshal(header, &info) != nil {
		err = damaged
	}
	return info, err
}
