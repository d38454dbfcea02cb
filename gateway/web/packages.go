package web

import (
	"os"
	"path"
	"path/filepath"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/js"
)

// WritePackages writes the packages for JavaScript and Python into a folder, with the names that npm and pip give them.
func WritePackages(dir string) error {
	manifest, err := js.Package.ReadFile("package.json")
	if err != nil {
		return err
	}
	for name, build := range map[string]func() ([]byte, error){
		"runlog-client-" + gjson.GetBytes(manifest, "version").Str + ".tgz": scriptPackage,
		path.Base(wheelPath): wheel,
	} {
		b, err := build()
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			return err
		}
	}
	return nil
}
