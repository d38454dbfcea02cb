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

const dataDirSubject = "data directory"

// DataDir checks the data directory of a node: whether it is this node's, healthy, and writable for this process.
//
// In each call of r.add, the third argument is the remedy, usually a command. The format of the finding follows it.
func DataDir(r *Report, dir, nodeID, logStore string) {
	list, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		checkMissingDir(r, dir)
		return
	case err != nil:
		r.add(Problem, dataDirSubject, "ls -ld "+dir, "%v", err)
		return
	case errors.Is(unix.Access(dir, unix.W_OK), unix.EROFS):
		r.add(Problem, dataDirSubject, "findmnt -T "+dir+", then: dmesg | tail", "%s is on a read-only file system. Linux also makes a file system read-only after an error of the disk", dir)
		return
	case unix.Access(dir, unix.W_OK) != nil:
		r.add(Problem, dataDirSubject, fmt.Sprintf("sudo chown -R %s %s", user(), dir), "this user must not write to %s", dir)
		return
	}
	// A new volume has lost+found, and the lock file has no data. So neither one counts as content.
	list = slices.DeleteFunc(list, func(e fs.DirEntry) bool { return e.Name() == "lost+found" || e.Name() == "lock" })
	if len(list) == 0 {
		r.ok(dataDirSubject, "%s is empty. The node starts without a history", dir)
		return
	}
	checkDirContent(r, dir, nodeID, logStore, list[0].Name())
}

// checkMissingDir checks whether the node can create its data directory.
func checkMissingDir(r *Report, dir string) {
	parent, err := existing(dir) // the nearest directory above it that exists
	if err == nil && errors.Is(unix.Access(parent, unix.W_OK), unix.EROFS) {
		r.add(Problem, dataDirSubject, "findmnt -T "+parent, "%s does not exist, and %s is on a read-only file system", dir, parent)
		return
	}
	if err == nil && unix.Access(parent, unix.W_OK) != nil {
		r.add(Problem, dataDirSubject, fmt.Sprintf("sudo install -d -o %s %s", user(), dir), "%s does not exist, and this user must not create it", dir)
		return
	}
	r.ok(dataDirSubject, "%s does not exist yet. The first start creates it", dir)
}

// checkDirContent checks a data directory that is not empty. Its files node.* say to which node it belongs.
func checkDirContent(r *Report, dir, nodeID, logStore, firstFile string) {
	id, err := datadir.Read(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		explainUnknownDir(r, dir, nodeID, firstFile)
		return
	case err != nil:
		r.add(Problem, dataDirSubject, "runlog cluster remove "+nodeID, "%v", err)
		return
	case id.NodeID != nodeID:
		r.add(Problem, dataDirSubject, "--id "+id.NodeID+", or another --data directory", "%s belongs to node %s, not to %s", dir, id.NodeID, nodeID)
		return
	case id.LogStore != logStore:
		r.add(Problem, dataDirSubject, "--log-store "+id.LogStore, "%s has a log of the kind %s, not %s", dir, id.LogStore, logStore)
		return
	}
	if path := fileOfOtherUser(dir); path != "" {
		r.add(Problem, dataDirSubject, fmt.Sprintf("sudo chown -R --reference=%s %s", dir, dir), "%s belongs to another user than %s. Perhaps a command was run as root", path, dir)
		return
	}
	checkDamageNote(r, dir, nodeID)
}

// explainUnknownDir tries to find out what a directory without the files node.* is.
func explainUnknownDir(r *Report, dir, nodeID, firstFile string) {
	if _, err := datadir.Read(filepath.Join(dir, nodeID)); err == nil {
		r.add(Problem, dataDirSubject, "--data "+filepath.Join(dir, nodeID), "%s has the directories of several nodes, as runlog dev makes them", dir)
		return
	}
	if datadir.ReadCluster(dir).ClusterID != "" {
		r.add(Problem, dataDirSubject, "keep this directory. A single node starts with it, and a member of a larger cluster needs a replacement",
			"%s has the data of a node, but its files node.* are missing", dir)
		return
	}
	r.add(Problem, dataDirSubject, "ls -la "+dir, "%s has files that are not a node's, for example %s. Use an empty directory", dir, firstFile)
}

// checkDamageNote reports the note that a node leaves when it finds damage in its log or its state. A note that cannot be read
// counts as damage, too.
func checkDamageNote(r *Report, dir, nodeID string) {
	if err := damage.CheckContradiction(dir); err != nil {
		r.add(Problem, dataDirSubject, "copy the directory, and follow the guide", "%v", err)
		return
	}
	if note, err := damage.Noted(dir); err != nil || note != nil {
		reason := fmt.Sprint(err)
		if note != nil {
			reason = fmt.Sprintf("the %s is damaged: %s", note.Part, note.Reason)
		}
		if len(datadir.ReadCluster(dir).Members) == 1 {
			r.add(Problem, dataDirSubject, "copy the directory, start the node, and follow the advice in its log", "%s. No other node has the data", reason)
			return
		}
		r.add(Warning, dataDirSubject, "sudo systemctl restart runlog", "%s. The next start replaces it with data of the other nodes", reason)
		return
	}
	r.ok(dataDirSubject, "%s belongs to %s. To check every byte of a stopped node: runlog verify %s", dir, nodeID, dir)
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
