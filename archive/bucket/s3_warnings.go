package bucket

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

func (s *s3) Warnings(ctx context.Context, prefix string) ([]string, error) {
	var warnings []string
	// check turns a setting that the credentials cannot read into a warning.
	check := func(setting, permission string, err error) error {
		switch r := responseOf(err); {
		case r.Code == "NoSuchLifecycleConfiguration", r.StatusCode == http.StatusNotImplemented, r.StatusCode == http.StatusMethodNotAllowed:
			return nil
		case r.Code == minio.AccessDenied:
			warnings = append(warnings, fmt.Sprintf("The credentials may not read the bucket's %s. Allow %s, so that runlog can check this setting.", setting, permission))
			return nil
		}
		return s.failed("read the "+setting+" of", "", err)
	}
	var rules []lifecycle.Rule
	config, err := s.core.GetBucketLifecycle(ctx, s.bucket)
	if err == nil {
		rules = config.Rules
	}
	if err := check("lifecycle configuration", "s3:GetLifecycleConfiguration", err); err != nil {
		return nil, err
	}
	versioning, err := s.core.GetBucketVersioning(ctx, s.bucket)
	if err := check("versioning", "s3:GetBucketVersioning", err); err != nil {
		return nil, err
	}
	return append(warnings, warningsOf(rules, versioning.Status, prefix)...), nil
}

// warningsOf returns the warnings for the objects below prefix. versioning is "", "Enabled" or "Suspended".
func warningsOf(rules []lifecycle.Rule, versioning, prefix string) []string {
	var warnings []string
	oldVersionDays := 0 // after which a rule removes all old versions
	for _, rule := range rules {
		filter := rule.RuleFilter
		selected := cmp.Or(filter.Prefix, filter.And.Prefix, rule.Prefix)
		all, some := strings.HasPrefix(prefix, selected), strings.HasPrefix(selected, prefix)
		if rule.Status != "Enabled" || !all && !some || !filter.Tag.IsEmpty() || len(filter.And.Tags) > 0 { // our objects have no tags
			continue
		}
		if !rule.Expiration.IsDaysNull() || !rule.Expiration.IsDateNull() || !rule.AllVersionsExpiration.IsNull() {
			warnings = append(warnings, fmt.Sprintf("The lifecycle rule %q deletes objects of the archive. This destroys archived runs and the backup. Remove the rule, and use runlog's retention instead.", rule.ID))
		}
		// A rule can have several transitions, and the library keeps only one. So each class gets a warning.
		if class := rule.Transition.StorageClass; class != "" {
			warnings = append(warnings, fmt.Sprintf("The lifecycle rule %q moves objects of the archive to %s. Check that all storage classes of the rule can be read at once: runlog cannot read GLACIER or DEEP_ARCHIVE.", rule.ID, class))
		}
		anySize := filter.ObjectSizeLessThan+filter.ObjectSizeGreaterThan+filter.And.ObjectSizeLessThan+filter.And.ObjectSizeGreaterThan == 0
		if old := rule.NoncurrentVersionExpiration; all && anySize && old.NoncurrentDays > 0 && old.NewerNoncurrentVersions == 0 {
			oldVersionDays = min(int(old.NoncurrentDays), cmp.Or(oldVersionDays, int(old.NoncurrentDays)))
		}
	}
	switch {
	case versioning == "":
	case oldVersionDays > 0:
		warnings = append(warnings, fmt.Sprintf("The bucket has versioning, so the content of deleted runs stays in old versions for %d more days. If erasure must be faster, use a bucket without versioning.", oldVersionDays))
	default:
		warnings = append(warnings, fmt.Sprintf("The bucket has versioning (%s), so the content of deleted runs can stay in old versions for ever. Add a lifecycle rule that expires noncurrent versions, or use a bucket without versioning.", strings.ToLower(versioning)))
	}
	return warnings
}
