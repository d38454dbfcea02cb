package prices

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/runlog/runlog/internal/modelcall"
)

const file = `{
  "sample_spec": {"input_cost_per_token": 0.0, "output_cost_per_token": 0.0, "max_tokens": "a text"},
  "large": {"input_cost_per_token": 3e-06, "output_cost_per_token": 1.5e-05, "cache_read_input_token_cost": 3e-07,
    "cache_creation_input_token_cost": 3.75e-06, "input_cost_per_token_above_200k_tokens": 6e-06, "tiers": [{}]},
  "azure/large": {"input_cost_per_token": 4e-06, "output_cost_per_token": 2e-05, "cache_read_input_token_cost": null},
  "lokál": {"input_cost_per_token": 0, "output_cost_per_token": 0},
  "embedding": {"input_cost_per_token": 2e-08},
  "painter": {"output_cost_per_image": 0.04},
  "removed": null
}`

func load(t *testing.T, text string) (*Table, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "prices.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(path)
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	inUTF16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"\uFEFF" + file, strings.ReplaceAll(file, "\n", "\r\n"), inUTF16} {
		if table, err := load(t, text); err != nil || len(table.models) != 4 || table.models["lokál"] == nil {
			t.Errorf("%.20q: %v, %v", text, table, err)
		}
	}
}

func TestErrorsNameThePosition(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "line 1, column 1: unexpected end",
		"{\n \"é\": {\"input_cost_per_token\": 1,}\n}":      "line 2, column 34: invalid character '}'",
		"{\n \"caf\xe9\": {}}":                              "line 2, column 6: the text is not in UTF-8",
		"<!DOCTYPE html>":                                   "line 1, column 1: invalid character '<'",
		`[]`:                                                "must be a JSON object",
		`{"m": 0.5}`:                                        `model "m": must be an object`,
		`{"m": {"input_cost_per_token": "0.5"}}`:            `model "m": input_cost_per_token must be a number with a price in US dollars, not "0.5"`,
		`{"m": {"output_cost_per_token": -1}}`:              `model "m": output_cost_per_token must be`,
		`{"m": {"output_cost_per_token": 1e300}}`:           `model "m": output_cost_per_token must be`,
		`{"m": {"input_cost_per_token_priority": "1"}}`:     `model "m": input_cost_per_token_priority must be`,
		`{"m": {"scheduled_pricing": [{}]}}`:                `model "m": each object in scheduled_pricing needs a time`,
		`{"m": {"off_peak_pricing": {"hours_utc": "2pm"}}}`: `model "m": off_peak_pricing must be`,
		`{"m": {"tiered_pricing": [{"range": 5}]}}`:         `model "m": range must be`,
		`{"a": {"alias_of": "b"}, "b": {"alias_of": "a"}}`:  `model "a": alias_of leads in a circle`,
		`{"m": {"input": 0.5}}`:                             "has no model with prices for tokens",
	} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), "prices.json: "+want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(file))
	f.Add([]byte(tariffs))
	f.Fuzz(func(t *testing.T, text []byte) {
		table, err := Parse(text)
		if err != nil {
			return
		}
		var charge modelcall.Charge
		for kind := range charge.Counts {
			charge.Counts[kind] = modelcall.MaxCount >> kind
		}
		for key, model := range table.models {
			if cost, _ := model.At(0).Cost(&modelcall.Names{Tier: "fast", Region: "us"}, &charge); !(cost >= 0) || math.IsInf(cost, 0) {
				t.Errorf("%q costs %v", key, cost)
			}
		}
	})
}
