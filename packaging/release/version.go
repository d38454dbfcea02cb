package main

import (
	"regexp"
	"strings"
)

var (
	numbered  = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-([0-9A-Za-z.-]+))?$`)
	candidate = regexp.MustCompile(`^(a|b|rc)(?:lpha|eta)?\.?(\d+)$`)
	untagged  = regexp.MustCompile(`^(\d{14})-([0-9a-f]+)$`)
	word      = regexp.MustCompile(`[0-9A-Za-z]+`)
)

// semantic returns a version as npm needs it. A version without three numbers becomes a prerelease of 0.0.0.
func semantic(version string) string {
	if numbered.MatchString(version) {
		return strings.TrimPrefix(version, "v")
	}
	return "0.0.0-" + strings.Join(word.FindAllString(version, -1), "-")
}

// pythonVersion returns a version in the normal form of PEP 440. A prerelease stays one.
func pythonVersion(version string) string {
	numbers, pre, _ := strings.Cut(semantic(version), "-")
	switch {
	case pre == "":
		return numbers
	case candidate.MatchString(pre):
		return numbers + candidate.ReplaceAllString(pre, "$1$2")
	case untagged.MatchString(pre):
		return numbers + untagged.ReplaceAllString(pre, ".dev$1+g$2")
	}
	return numbers + ".dev0+" + strings.ToLower(strings.Join(word.FindAllString(pre, -1), "."))
}
