package bucket

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	setEnvironment(t)
	const (
		expire = "<Status>Enabled</Status><Expiration><Days>30</Days></Expiration>"
		old    = "<Status>Enabled</Status><NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>"
	)
	google := func(condition string) string {
		return "<Action><Delete/></Action><Condition>" + condition + "</Condition>"
	}
	for _, c := range []struct{ rule, versioning, want string }{
		{"", "", ""},
		{expire, "", `rule "r" deletes`},
		{expire + "<Prefix>p</Prefix>", "", "deletes"},
		{expire + "<Filter><Prefix>p/cluster/log/</Prefix></Filter>", "", "deletes"},
		{expire + "<Filter><And><Prefix>p/</Prefix><ObjectSizeGreaterThan>1</ObjectSizeGreaterThan></And></Filter>", "", "deletes"},
		{expire + "<Filter><Prefix>p2/</Prefix></Filter>", "", ""},
		{expire + "<Filter><Tag><Key>k</Key><Value>v</Value></Tag></Filter>", "", ""},
		{strings.Replace(expire, "Enabled", "Disabled", 1), "", ""},
		{"<Status>Enabled</Status><Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>", "", ""},
		{"<Status>Enabled</Status><Transition><Days>1</Days><StorageClass>STANDARD_IA</StorageClass></Transition>", "", "to STANDARD_IA"},
		{"<Status>Enabled</Status><Transition><Days>1</Days><StorageClass>GLACIER</StorageClass></Transition>", "", "to GLACIER"},
		{"", "Enabled", "for ever"},
		{"", "Suspended", "for ever"},
		{old, "Enabled", "for 7 more days"},
		{old + "<Filter><Prefix>p/cluster/log/</Prefix></Filter>", "Enabled", "for ever"},
		{"<Status>Enabled</Status><Transition><StorageClass>GLACIER</StorageClass></Transition><Transition><StorageClass>B</StorageClass></Transition>", "", "to GLACIER and B"},
		{google("<Age>30</Age>"), "", "deletes"},
		{google("<Age>0</Age><IsLive>true</IsLive>"), "", "deletes"},
		{google("<CreatedBefore>2030-01-01</CreatedBefore><MatchesStorageClass>STANDARD</MatchesStorageClass>"), "", "deletes"},
		{google("<MatchesPrefix>q</MatchesPrefix><MatchesPrefix>p/c</MatchesPrefix>"), "", "deletes"},
		{google("<MatchesPrefix>\n<Prefix>q</Prefix><Prefix>p</Prefix></MatchesPrefix>"), "", "deletes"},
		{google("<MatchesPrefix>\n<Prefix>q</Prefix></MatchesPrefix>"), "", ""},
		{google("<MatchesSuffix><Suffix>.parquet</Suffix></MatchesSuffix>"), "", "deletes"},
		{google("<MatchesSuffix>.tmp</MatchesSuffix>"), "", ""},
		{google("<DaysSinceCustomTime>0</DaysSinceCustomTime>"), "", ""},
		{google("<DaysSinceNoncurrentTime>3</DaysSinceNoncurrentTime>"), "Enabled", "for 3 more days"},
		{google("<IsLive>false</IsLive><Age>5</Age>"), "Enabled", "for 5 more days"},
		{google("<NumberOfNewerVersions>2</NumberOfNewerVersions>"), "Enabled", "for ever"},
		{"<Action><AbortIncompleteMultipartUpload/></Action><Condition><Age>1</Age></Condition>", "", ""},
		{"<Action><SetStorageClass>ARCHIVE</SetStorageClass></Action><Condition><Age>1</Age></Condition>", "", ""},
		{"denied", "", "Allow s3:GetLifecycleConfiguration"},
	} {
		s := storeAt(t, "", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Query().Has("versioning"):
				fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", c.versioning)
			case c.rule == "":
				sendError(w, 404, "NoSuchLifecycleConfiguration", "")
			case c.rule == "denied":
				sendError(w, 403, "AccessDenied", "")
			default:
				fmt.Fprintf(w, "<LifecycleConfiguration><Rule><ID>r</ID>%s</Rule></LifecycleConfiguration>", c.rule)
			}
		})
		got, err := s.Warnings(t.Context(), "")
		if err != nil || len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%+v: the warnings are %q, error %v", c, got, err)
		}
	}
}

func TestObjectLock(t *testing.T) {
	setEnvironment(t)
	for retention, want := range map[string]string{
		"<Days>365</Days>": "Object Lock of 365 days, so the content of deleted runs can stay in old versions for 365 more days",
		"<Years>2</Years>": "for 730 more days",
		"<Days>2</Days>":   "for 7 more days",
		"none":             "for 7 more days. ",
		"denied":           "for 7 more days, or longer",
	} {
		s := storeAt(t, "", func(w http.ResponseWriter, r *http.Request) {
			switch query := r.URL.Query(); {
			case query.Has("versioning"):
				fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
			case query.Has("lifecycle"):
				fmt.Fprint(w, `<LifecycleConfiguration><Rule><Status>Enabled</Status><NoncurrentVersionExpiration>
					<NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>`)
			case retention == "none":
				sendError(w, 404, "ObjectLockConfigurationNotFoundError", "")
			case retention == "denied":
				sendError(w, 403, "AccessDenied", "")
			default:
				fmt.Fprintf(w, `<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>
					<Mode>COMPLIANCE</Mode>%s</DefaultRetention></Rule></ObjectLockConfiguration>`, retention)
			}
		})
		if got, err := s.Warnings(t.Context(), ""); err != nil || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s: the warnings are %q, error %v; want %q", retention, got, err, want)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("<L><Rule><Action><Delete/></Action><Condition><Age>1</Age><MatchesPrefix><Prefix>p</Prefix></MatchesPrefix></Condition></Rule></L>")
	f.Add("<L><Rule><Status>Enabled</Status><Filter><And><Prefix>p</Prefix></And></Filter><Expiration><Days>1</Days></Expiration></Rule></L>")
	f.Fuzz(func(t *testing.T, document string) {
		rules, _ := parseRules([]byte(document))
		for _, r := range rules {
			if all, some := r.selects("p/"); all && !some || r.name == "" {
				t.Errorf("the rule is %+v", r)
			}
		}
	})
}
