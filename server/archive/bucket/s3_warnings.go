package bucket

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// Some settings of a bucket destroy archived data, or keep data that was erased: lifecycle rules, versioning and Object Lock.
// This file reads them, and words the warnings for the operator.

// settings are those settings of a bucket that concern the archive.
type settings struct {
	rules       []lifecycleRule
	versioning  string // "", "Enabled" or "Suspended"
	lockDays    int    // for which Object Lock keeps each new version
	lockUnknown bool   // the credentials may not read the Object Lock configuration
	// unread has a warning for each setting that the credentials may not read.
	unread []string
}

func (s *s3) Warnings(ctx context.Context, prefix string) ([]string, error) {
	found, err := s.readSettings(ctx)
	if err != nil {
		return nil, err
	}
	return found.warnings(prefix), nil
}

func (s *s3) readSettings(ctx context.Context) (found settings, err error) {
	// check returns nil for a setting that the bucket does not have, and for one that the credentials cannot read.
	check := func(setting, permission string, err error) error {
		// A server that ignores the query for a setting lists the bucket instead, and so sends another XML document.
		_, otherDocument := errors.AsType[xml.UnmarshalError](err)
		switch r := responseOf(err); {
		case otherDocument, r.StatusCode == http.StatusNotFound && hasS3ErrorBody(r) && r.Code != minio.NoSuchBucket,
			r.StatusCode == http.StatusNotImplemented, r.StatusCode == http.StatusMethodNotAllowed:
			// The bucket has no such setting (404), or the server does not know this kind of setting.
			return nil
		case r.Code == minio.AccessDenied:
			found.unread = append(found.unread, fmt.Sprintf("The credentials may not read the bucket's %s. Allow %s, so that runlog can check this setting.", setting, permission))
			return nil
		}
		return s.failed("read the "+setting+" of", "", err)
	}
	// minio-go drops the XML elements that it does not know, so the rules are parsed from the raw response.
	var document []byte
	if _, err = s.core.GetBucketLifecycle(captureResponseBody(ctx, &document), s.bucket); err == nil {
		found.rules, err = parseRules(document)
	}
	if err := check("lifecycle configuration", "s3:GetLifecycleConfiguration", err); err != nil {
		return found, err
	}
	versioning, err := s.core.GetBucketVersioning(ctx, s.bucket)
	if err := check("versioning", "s3:GetBucketVersioning", err); err != nil {
		return found, err
	}
	if found.versioning = versioning.Status; found.versioning == "" { // Object Lock needs versioning
		return found, nil
	}
	_, _, period, unit, err := s.core.GetObjectLockConfig(ctx, s.bucket)
	if period != nil {
		if found.lockDays = int(*period); *unit == minio.Years {
			found.lockDays *= 365
		}
	}
	found.lockUnknown = responseOf(err).Code == minio.AccessDenied
	if responseOf(err).StatusCode == http.StatusBadRequest { // the server does not know the request
		return found, nil
	}
	return found, check("Object Lock configuration", "s3:GetBucketObjectLockConfiguration", err)
}

// warnings returns the warnings for the objects below prefix.
func (s settings) warnings(prefix string) []string {
	warnings := s.unread
	oldVersionDays := 0 // after which a rule removes all old versions
	for _, r := range s.rules {
		all, some := r.selects(prefix) // whether the rule applies to all objects of the archive, and to any
		if !some {
			continue
		}
		if r.deletes {
			warnings = append(warnings, fmt.Sprintf("The lifecycle rule %s deletes objects of the archive. This destroys archived runs and the backup. Remove the rule, and use runlog's retention instead.", r.name))
		}
		if len(r.classes) > 0 {
			warnings = append(warnings, fmt.Sprintf("The lifecycle rule %s moves objects of the archive to %s. Check that all storage classes of the rule can be read at once: runlog cannot read GLACIER or DEEP_ARCHIVE.", r.name, strings.Join(r.classes, " and ")))
		}
		if all && r.oldVersionDays > 0 {
			// Keep the lowest number of days. cmp.Or keeps the initial 0, which means "no rule", out of the minimum.
			oldVersionDays = min(r.oldVersionDays, cmp.Or(oldVersionDays, r.oldVersionDays))
		}
	}
	if s.versioning == "" {
		return warnings
	}
	has := fmt.Sprintf("versioning (%s)", strings.ToLower(s.versioning))
	if s.lockDays > 0 {
		has = fmt.Sprintf("versioning and an Object Lock of %d days", s.lockDays)
	}
	if oldVersionDays == 0 {
		return append(warnings, fmt.Sprintf("The bucket has %s, so the content of deleted runs can stay in old versions for ever. Add a lifecycle rule that expires noncurrent versions, or use a bucket without versioning.", has))
	}
	stays := fmt.Sprintf("%d more days", max(oldVersionDays, s.lockDays))
	if s.lockUnknown {
		stays += ", or longer if it has an Object Lock"
	}
	return append(warnings, fmt.Sprintf("The bucket has %s, so the content of deleted runs can stay in old versions for %s. If erasure must be faster, use a bucket without versioning.", has, stays))
}
