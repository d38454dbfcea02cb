package bucket

import (
	"errors"
	"fmt"
	"strings"
)

// Config says where the objects are. The fields have the values of the flags that begin with --archive.
type Config struct {
	// URL is s3://bucket, s3://bucket/prefix, or the path of a directory.
	URL string
	// Endpoint is the URL of an S3 server. The default is Amazon S3.
	Endpoint string
	// Region is the region of the bucket.
	Region string
	// Credentials is "env" (the default), "role", or the path of a file.
	Credentials string
	// Create makes Open create a directory that is missing. Open never creates an S3 bucket.
	Create bool
}

// Open returns the store that c describes. It checks c, but sends no request: a node must start while the bucket is
// down. A store needs no closing.
func Open(c Config) (Store, error) {
	scheme, _, isURL := strings.Cut(c.URL, "://")
	switch {
	case c.URL == "":
		return nil, errors.New("the archive needs s3://bucket/prefix or a directory")
	case isURL:
		return nil, fmt.Errorf("the archive cannot use %s:// URLs: give the path of a directory", scheme)
	case c.Endpoint != "":
		return nil, fmt.Errorf("--archive-endpoint needs an archive of the form s3://bucket/prefix, but %s is a directory", c.URL)
	}
	return openDirectory(c.URL, c.Create)
}
