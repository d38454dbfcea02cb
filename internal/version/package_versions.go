package version

import (
	"regexp"
	"strings"
)

// npm and pip each have their own rules for versions. This file converts the version of a Go build for them.

var (
	// numbered matches a semantic version, such as v1.2.0-rc.1+changes.
	numbered = regexp.MustCompile(`^v?\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?$`)
	// candidate matches a prerelease such as alpha1, beta.2 or rc.1. Its groups are PEP 440's letters (a, b, rc) and the number.
	candidate = regexp.MustCompile(`^(a|b|rc)(?:lpha|eta)?\.?(\d+)$`)
	// untagged matches what follows the three numbers in Go's pseudo-version of a commit without a tag, such as rc.1.0.TIME-HASH
	// or 0.TIME-HASH. Its groups are the prerelease before the commit (or nothing), the time and the hash.
	untagged = regexp.MustCompile(`^(?:(.+)\.)?0\.(\d+)-([0-9a-f]+)$`)
	word     = regexp.MustCompile(`[0-9A-Za-z]+`)
)

// NPM returns a version as npm needs it. A version without three numbers becomes a prerelease of 0.0.0.
func NPM(version string) string {
	if numbered.MatchString(version) {
		return strings.TrimPrefix(version, "v")
	}
	return "0.0.0-" + strings.Join(word.FindAllString(version, -1), "-")
}

// Python returns a version in the normal form of PEP 440. A prerelease stays one.
func Python(version string) string {
	// PEP 440 calls the part before the "+" the public version, and the part after it the local version.
	public, local, _ := strings.Cut(NPM(version), "+")
	public, pre, _ := strings.Cut(public, "-")
	switch commit := untagged.FindStringSubmatch(pre); {
	case pre == "": // a release
	// 1.2.0-rc.1 becomes 1.2.0rc1.
	case candidate.MatchString(pre):
		public += candidate.ReplaceAllString(pre, "$1$2")
	// A commit after a prerelease: 1.2.0-rc.1.0.TIME-HASH becomes 1.2.0rc1.postTIME+gHASH.
	case commit != nil && candidate.MatchString(commit[1]):
		public, local = public+candidate.ReplaceAllString(commit[1], "$1$2")+".post"+commit[2], "g"+commit[3]+"."+local
	// A commit after a release: 1.2.1-0.TIME-HASH becomes 1.2.1.devTIME+gHASH.
	case commit != nil:
		public, local = public+".dev"+commit[2], "g"+commit[3]+"."+local
	// Any other prerelease: 1.2.0-nightly becomes 1.2.0.dev0+nightly.
	default:
		public, local = public+".dev0", pre+"."+local
	}
	if local == "" {
		return public
	}
	return public + "+" + strings.ToLower(strings.Join(word.FindAllString(local, -1), "."))
}
