package index

import "github.com/runlog/runlog/event"

// Folder has the catalogs of a cluster's packs in the archive.
const Folder = "index/"

// VersionFolder has those of this [Version]. The leader deletes all others.
const VersionFolder = Folder + Version + "/"

// Key returns the key of a pack's catalog in the folder of the cluster that wrote the pack.
func Key(id event.PackID) string { return VersionFolder + id.Name() }
