package doctor

import "golang.org/x/sys/unix"

// fileSystemProblem says what is wrong with the file system of dir, or returns "".
func fileSystemProblem(dir string) string {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return "" // the next check reports it
	}
	switch int64(fs.Type) {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC:
		return "a file system in memory. A restart of the machine deletes everything, and the node must then be replaced"
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return "a network file system. Its locks and its durable writes may not hold. Use a local disk or a block device"
	}
	return ""
}
