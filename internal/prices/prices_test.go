package prices

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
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

func load(t *testing.T, text string) (Table, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "prices.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(path)
}

func TestCosts(t *testing.T) {
	t.Parallel()
	table, err := load(t, file)
	if err != nil {
		t.Fatal(err)
	}
	usual := Tokens{Input: 1000, Output: 10, CacheRead: 600, CacheWrite: 100}
	for _, c := range []struct {
		provider, model string
		tokens          Tokens
		key             string
		nanodollars     float64
		isComplete      bool
	}{
		{"anthropic.messages", "large", usual, "large", 300*3000 + 600*300 + 100*3750 + 10*15000, true},
		{"azure.responses", "large", usual, "azure/large", 1000*4000 + 10*20000, true},
		{"", "azure/large", usual, "azure/large", 1000*4000 + 10*20000, true},
		{"", "large", Tokens{Input: 5, CacheRead: 600}, "large", 600 * 300, true},
		{"ollama", "lokál", usual, "lokál", 0, true},
		{"", "embedding", Tokens{Input: 1000}, "embedding", 1000 * 20, true},
		{"", "embedding", usual, "embedding", 1000 * 20, false},
		{"openai.image", "painter", usual, "openai/painter", 0, false},
		{"", "sample_spec", usual, "sample_spec", 0, false},
		{"", "", usual, "", 0, false},
	} {
		key, price, _ := table.Find(c.provider, c.model)
		if cost, isComplete := price.Nanodollars(c.tokens); key != c.key || cost != c.nanodollars || isComplete != c.isComplete {
			t.Errorf("%+v: %v with the key %q, complete: %v", c, cost, key, isComplete)
		}
	}
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	inUTF16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"\uFEFF" + file, strings.ReplaceAll(file, "\n", "\r\n"), inUTF16} {
		if table, err := load(t, text); err != nil || len(table) != 4 || table["lokál"].Input == nil {
			t.Errorf("%.20q: %v, %v", text, table, err)
		}
	}
}

func TestErrorsNameThePlace(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "line 1, column 1: unexpected end",
		"{\n \"é\": {\"input_cost_per_token\": 1,}\n}": "line 2, column 34: invalid character '}'",
		"{\n \"caf\xe9\": {}}":                         "line 2, column 6: the text is not in UTF-8",
		"<!DOCTYPE html>":                              "line 1, column 1: invalid character '<'",
		`[]`:                                           "must be a JSON object",
		`{"m": 0.5}`:                                   `model "m": must be an object`,
		`{"m": {"input_cost_per_token": "0.5"}}`:       `model "m": input_cost_per_token must be a number with the US dollars for one token, not "0.5"`,
		`{"m": {"output_cost_per_token": -1}}`:         `model "m": output_cost_per_token must be`,
		`{"m": {"output_cost_per_token": 1e300}}`:      `model "m": output_cost_per_token must be`,
		`{"m": {"input": 0.5}}`:                        "has no model with prices for tokens",
	} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), "prices.json: "+want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(file))
	f.Fuzz(func(t *testing.T, text []byte) {
		table, _ := parse(text)
		for key, price := range table {
			if cost, _ := price.Nanodollars(Tokens{1 << 53, 1 << 53, 1 << 52, 1}); !(cost >= 0) || math.IsInf(cost, 0) {
				t.Errorf("%q costs %v", key, cost)
			}
		}
	})
}
