package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// This file builds the minio-go client from the URL, the endpoint, the region and the credentials of the archive.

// attempts is how often a request is sent before it fails. It is low, so that callers soon learn the cause.
const attempts = 3

// openS3 opens the store at location, which is the URL after "s3://".
func openS3(c Config, location string) (Store, error) {
	name, prefix, _ := strings.Cut(strings.TrimRight(location, "/"), "/")
	if strings.ContainsAny(location, "@?#") { // do not repeat the URL, because it may contain a secret
		return nil, errors.New("the URL of the archive must be only s3://bucket/prefix: use --archive-endpoint, --archive-region and --archive-credentials for the rest")
	}
	if err := s3utils.CheckValidBucketName(name); err != nil || strings.Contains(name, ":") {
		return nil, fmt.Errorf("%q is not a valid name of a bucket: give s3://bucket/prefix, and the server with --archive-endpoint", name)
	}
	if prefix != "" && CheckKey(prefix) != nil {
		return nil, fmt.Errorf("the prefix %q of the archive is not valid: no name in it may be empty or begin with a dot", prefix)
	}
	client, err := newClient(c, name)
	if err != nil {
		return nil, err
	}
	whole := &s3{core: minio.Core{Client: client}, bucket: name}
	if prefix == "" {
		return whole, nil
	}
	return Sub(whole, prefix), nil
}

func newClient(c Config, bucket string) (*minio.Client, error) {
	given := cmp.Or(c.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"))
	endpoint, err := parseEndpoint(cmp.Or(given, "s3.amazonaws.com"))
	if err != nil {
		return nil, err
	}
	options := &minio.Options{
		Secure:     endpoint.Scheme == "https",
		Region:     cmp.Or(c.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
		MaxRetries: attempts,
	}
	// Servers other than Amazon's get the default region of S3.
	if options.Region == "" && !s3utils.IsAmazonEndpoint(*endpoint) {
		options.Region = "us-east-1"
	}
	if options.Creds, err = credentialsOf(c.Credentials); err != nil {
		return nil, err
	}
	if options.Transport, err = newTransport(options.Secure); err != nil {
		return nil, err
	}
	client, err := minio.New(endpoint.Host, options)
	if err != nil {
		return nil, fmt.Errorf("the endpoint of the archive: %w", err)
	}
	if given != "" {
		keepEndpoint(client, *endpoint, bucket)
	}
	return client, nil
}

// keepEndpoint makes the client use the host that an operator has given. The library replaces a host of Amazon by the
// dual-stack host of the region, which VPC endpoints do not serve. For a region that it does not know, it takes us-east-1.
func keepEndpoint(client *minio.Client, endpoint url.URL, bucket string) {
	client.SetS3EnableDualstack(strings.Contains(endpoint.Host, "dualstack"))
	// The library has no option that pins an Amazon host, but it uses the host for transfer acceleration unchanged. So that
	// option serves as a workaround. It is not used in two cases: with it, the library rejects a bucket with a dot in its name,
	// and S3 Express needs several hosts.
	if s3utils.GetRegionFromURL(endpoint) != "" && !strings.Contains(bucket, ".") && !strings.HasPrefix(endpoint.Host, "s3express-") {
		client.SetS3TransferAccelerate(endpoint.Host)
	}
}

// parseEndpoint accepts a URL, or a host, which then needs TLS.
func parseEndpoint(endpoint string) (*url.URL, error) {
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(strings.TrimRight(endpoint, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.Path != "" || u.RawQuery != "" {
		return nil, errors.New("the endpoint of the archive must have the form https://host:port or http://host:port, without a bucket, a path or credentials")
	}
	return u, nil
}

// credentialsOf returns the credentials that [Config.Credentials] names.
func credentialsOf(source string) (*credentials.Credentials, error) {
	switch source {
	case "role":
		return credentials.New(&credentials.IAM{Client: &http.Client{Timeout: stallTime}}), nil
	case "", "env":
		creds := credentials.NewEnvAWS()
		if value, err := creds.GetWithContext(nil); err != nil || value.SignerType.IsAnonymous() {
			return nil, errors.New("the archive has no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --archive-credentials with a file or `role`")
		}
		return creds, nil
	}
	creds := credentials.New(&credentialsFile{credentials.FileAWSCredentials{Filename: source}})
	// Read the file once now, so that a mistake shows at the start. checkAtStart gives up without an error if the read hangs.
	return creds, checkAtStart(func() error {
		_, err := creds.GetWithContext(nil)
		return err
	})
}

// credentialsFile is a file in the format of ~/.aws/credentials. The library reads it for each request, so a new key
// needs no restart.
type credentialsFile struct{ credentials.FileAWSCredentials }

// RetrieveWithCredContext replaces the errors of the library, because they quote lines of the file.
func (f *credentialsFile) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := f.FileAWSCredentials.RetrieveWithCredContext(cc)
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return value, fmt.Errorf("read the credentials of the archive: %w", err)
	}
	if err != nil || value.AccessKeyID == "" || value.SecretAccessKey == "" {
		return value, fmt.Errorf("the file %s has no credentials for the archive: it needs a section [%s] with aws_access_key_id and aws_secret_access_key",
			f.Filename, cmp.Or(os.Getenv("AWS_PROFILE"), "default"))
	}
	return value, nil
}
