package index

import "github.com/runlog/runlog/event/command"

// Folder has the catalogs of a cluster's packs in the archive.
const Folder = "index/"

// VersionFolder has the catalogs of this [Version]. The leader deletes those of all other versions.
const VersionFolder = Folder + Version + "/"

// Key returns the key of a pack's catalog in the folder of the cluster that wrote the pack.
func Key(id command.PackID) string { return VersionFolder + id.Name() }
