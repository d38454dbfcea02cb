package cli

import "github.com/runlog/runlog/archive/bucket"

// ArchiveAccess has the flags of every command that opens an archive. Each command has its own flag for the URL.
type ArchiveAccess struct {
	ArchiveEndpoint    string `help:"URL of the S3 server of the archive. Default: Amazon S3." placeholder:"URL"`
	ArchiveRegion      string `help:"Region of the archive's bucket." placeholder:"REGION"`
	ArchiveCredentials string `help:"Credentials for the archive: env (the AWS variables), a file, or role (asks a metadata service)." default:"env" placeholder:"SOURCE"`
}

// Bucket returns the settings for the archive at url.
func (a *ArchiveAccess) Bucket(url string) bucket.Config {
	return bucket.Config{URL: url, Endpoint: a.ArchiveEndpoint, Region: a.ArchiveRegion, Credentials: a.ArchiveCredentials}
}
