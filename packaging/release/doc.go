// Command release builds everything that a release of runlog consists of: an archive with a static binary for each
// platform, packages for Debian and Red Hat systems, npm packages and wheels with the binary, the client packages, and
// checksums. The same commit gives the same bytes.
package main
