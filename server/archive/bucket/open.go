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
	// Endpoint is the URL of an S3 server. The default is AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, or else Amazon S3.
	Endpoint string
	// Region is the region of the bucket. The default is AWS_REGION or AWS_DEFAULT_REGION. Without them, the
	// store asks Amazon S3 for the region, and uses us-east-1 for other servers.
	Region string
	// Credentials is "env" (the default), "role", or the path of a file in the format of ~/.aws/credentials.
	// Only "role" asks a metadata service.
	Credentials string
	// Create makes Open create a directory that is missing. Open never creates an S3 bucket.
	Create bool
}

// Open returns the store that c describes. It checks c, but sends no request to the bucket: a node must start while
// the bucket is down. The store's methods return when their context ends, even if the bucket hangs. A store needs no
// closing.
func Open(c Config) (Store, error) {
	s, err := openStore(c)
	if err != nil {
		return nil, err
	}
	return newCancellableStore(s), nil
}

func openStore(c Config) (Store, error) {
	scheme, rest, isURL := strings.Cut(c.URL, "://")
	switch {
	case c.URL == "":
		return nil, errors.New("the archive needs s3://bucket/prefix or a directory")
	case isURL && strings.EqualFold(scheme, "s3"):
		return openS3(c, rest)
	case isURL:
		return nil, fmt.Errorf("the archive cannot use %s:// URLs: give s3://bucket/prefix with --archive-endpoint, or the path of a directory", scheme)
	case strings.HasPrefix(strings.ToLower(c.URL), "s3:"):
		return nil, errors.New("the URL of a bucket has two slashes: s3://bucket/prefix")
	case c.Endpoint != "":
		return nil, fmt.Errorf("--archive-endpoint needs an archive of the form s3://bucket/prefix, but %s is a directory", c.URL)
	case c.Region != "" || c.Credentials != "" && c.Credentials != "env": // s3:// was probably forgotten
		return nil, fmt.Errorf("--archive-region and --archive-credentials need an archive of the form s3://bucket/prefix, but %s is a directory", c.URL)
	case strings.HasPrefix(c.URL, "~/"):
		return nil, fmt.Errorf("only a shell replaces the ~ in %s: give the full path", c.URL)
	case strings.TrimSpace(c.URL) != c.URL:
		return nil, fmt.Errorf("the path %q begins or ends with white space", c.URL)
	}
	return openDirectory(c.URL, c.Create)
}
