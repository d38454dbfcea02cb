package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
)

// DataDir checks the data directory of a node: whether it is this node's, healthy, and writable for this process.
func DataDir(r *Report, dir, nodeID, logStore string) {
	const subject = "data directory"
	list, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		parent, err := existing(dir)
		if err == nil && errors.Is(unix.Access(parent, unix.W_OK), unix.EROFS) {
			r.add(Problem, subject, "findmnt -T "+parent, "%s does not exist, and %s is on a read-only file system", dir, parent)
			return
		}
		if err == nil && unix.Access(parent, unix.W_OK) != nil {
			r.add(Problem, subject, fmt.Sprintf("sudo install -d -o %s %s", user(), dir), "%s does not exist, and this user must not create it", dir)
			return
		}
		r.ok(subject, "%s does not exist yet. The first start creates it", dir)
		return
	case err != nil:
		r.add(Problem, subject, "ls -ld "+dir, "%v", err)
		return
	case errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS):
		r.add(Problem, subject, "findmnt -T "+dir+", then: dmesg | tail", "%s is on a read-only file system. Linux also makes a file system read-only after an error of the disk", dir)
		return
	case unix.Access(dir, unix.W_OK) != nil:
		r.add(Problem, subject, fmt.Sprintf("sudo chown -R %s %s", user(), dir), "this user must not write to %s", dir)
		return
	}
	// A new volume has lost+found, and the lock file has no data. So neither one counts as content.
	list = slices.DeleteFunc(list, func(e fs.DirEntry) bool { return e.Name() == "lost+found" || e.Name() == "lock" })
	if len(list) == 0 {
		r.ok(subject, "%s is empty. The node starts without a history", dir)
		return
	}
	// The files node.* say to which node the directory belongs. If they are missing, try to find out what the directory is.
	id, err := datadir.Read(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := datadir.Read(filepath.Join(dir, nodeID)); err == nil {
			r.add(Problem, subject, "--data "+filepath.Join(dir, nodeID), "%s has the directories of several nodes, as runlog dev makes them", dir)
			return
		}
		if datadir.ReadCluster(dir).ClusterID != "" {
			r.add(Problem, subject, "keep this directory. A single node starts with it, and a member of a larger cluster needs a replacement",
				"%s has the data of a node, but its files node.* are missing", dir)
			return
		}
		r.add(Problem, subject, "ls -la "+dir, "%s has files that are not a node's, for example %s. Use an empty directory", dir, list[0].Name())
		return
	case err != nil:
		r.add(Problem, subject, "runlog cluster remove "+nodeID, "%v", err)
		return
	case id.NodeID != nodeID:
		r.add(Problem, subject, "--id "+id.NodeID+", or another --data directory", "%s belongs to node %s, not to %s", dir, id.NodeID, nodeID)
		return
	case id.LogStore != logStore:
		r.add(Problem, subject, "--log-store "+id.LogStore, "%s has a log of the kind %s, not %s", dir, id.LogStore, logStore)
		return
	}
	if path := fileOfOtherUser(dir); path != "" {
		r.add(Problem, subject, fmt.Sprintf("sudo chown -R --reference=%s %s", dir, dir), "%s belongs to another user than %s. Perhaps a command was run as root", path, dir)
		return
	}
	// A node that has found damage in its log or its state leaves a note. A note that cannot be read counts as damage, too.
	if note, err := damage.Noted(dir); err != nil || note != nil {
		reason := fmt.Sprint(err)
		if note != nil {
			reason = fmt.Sprintf("the %s is damaged: %s", note.Part, note.Reason)
		}
		if len(datadir.ReadCluster(dir).Members) == 1 {
			r.add(Problem, subject, "copy the directory, start the node, and follow the advice in its log", "%s. No other node has the data", reason)
			return
		}
		r.add(Warning, subject, "sudo systemctl restart runlog", "%s. The next start replaces it with data of the other nodes", reason)
		return
	}
	r.ok(subject, "%s belongs to %s. To check every byte of a stopped node: runlog verify %s", dir, nodeID, dir)
}

// fileOfOtherUser returns a file of the node that belongs to another user than the directory, or "". It looks at the files of
// the first two levels, which is where a node creates files.
func fileOfOtherUser(dir string) string {
	owner := ownerOf(dir)
	paths, _ := filepath.Glob(filepath.Join(dir, "*")) // the pattern is valid
	below, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
	for _, path := range append(paths, below...) {
		if !strings.HasSuffix(path, "lost+found") && ownerOf(path) != owner {
			return path
		}
	}
	return ""
}

func ownerOf(path string) int {
	info, err := os.Lstat(path)
	if err != nil {
		return -1
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return -1
	}
	return int(stat.Uid)
}

// user names the user of this process for a command line.
func user() string {
	if name := os.Getenv("USER"); name != "" {
		return name
	}
	return fmt.Sprint(os.Getuid())
}
