// Package version names a build. The binary and its packages for npm and pip have this one version.
package version
