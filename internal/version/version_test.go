package version

import (
	"runtime/debug"
	"testing"
)

func TestVersionsOfBuilds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ recorded, npm, python string }{
		{"", "1.0.1-0.0-ff", "1.0.1.dev0+gff"},
		{"(devel)", "1.0.1-0.0-ff", "1.0.1.dev0+gff"},
		{"v0.0.0-20260102030405-0123", "1.0.1-0.20260102030405-0123", "1.0.1.dev20260102030405+g0123"},
		{"v0.0.0-20260102030405-0123+dirty", "1.0.1-0.20260102030405-0123+changes.hff", "1.0.1.dev20260102030405+g0123.changes.hff"},
		{"v1.2.3-beta2", "1.2.3-beta2", "1.2.3b2"},
		{"v1.2.3-rc.1", "1.2.3-rc.1", "1.2.3rc1"},
		{"v1.2.3-rc.1.0.20260102030405-0123", "1.2.3-rc.1.0.20260102030405-0123", "1.2.3rc1.post20260102030405+g0123"},
		{"v1.2.3", "1.2.3", "1.2.3"},
		{"v1.2.3+dirty", "1.2.3+changes.hff", "1.2.3+changes.hff"},
		{"v1.2.4-0.20260102030405-0123", "1.2.4-0.20260102030405-0123", "1.2.4.dev20260102030405+g0123"},
	} {
		if v := complete(c.recorded, func() string { return "ff" }); NPM(v) != c.npm || Python(v) != c.python {
			t.Errorf("%+v: got %s and %s", c, NPM(v), Python(v))
		}
	}
}

func TestReleaseWithoutNumbers(t *testing.T) {
	t.Parallel()
	if npm, python := NPM("Nightly_7"), Python("Nightly_7"); npm != "0.0.0-Nightly-7" || python != "0.0.0.dev0+nightly.7" {
		t.Errorf("got %s and %s", npm, python)
	}
}

func TestInsideAnotherProgram(t *testing.T) {
	t.Parallel()
	library := &debug.Module{Path: module, Version: "v1.2.3"}
	info := &debug.BuildInfo{Main: debug.Module{Path: "shop", Version: "v7.0.0"}, Deps: []*debug.Module{library}}
	if got := recorded(info); got != "v1.2.3" {
		t.Errorf("a library has the version %q", got)
	}
	library.Replace = &debug.Module{Path: "../runlog"}
	if got := recorded(info); got != "" {
		t.Errorf("a replaced library has the version %q", got)
	}
}
