package prices

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"unicode/utf8"

	"github.com/runlog/runlog/internal/textfile"
)

const (
	maxFileBytes = 256 << 20 // LiteLLM's file has about 6 MB
	maxPrice     = 1e6       // keeps all sums finite
)

// sampleKey is the entry in which LiteLLM's file explains its fields. Its prices are all 0.
const sampleKey = "sample_spec"

const example = `{"my-model": {"input_cost_per_token": 0.000002, "output_cost_per_token": 0.00001}}`

// Load reads a file in UTF-8, or in UTF-16 with a byte-order mark. An error names the file and the place in it.
func Load(path string) (Table, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(file), maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	table, err := parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return table, nil
}

func parse(text []byte) (Table, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	var entries map[string]json.RawMessage
	if err := json.Unmarshal(text, &entries); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("%s: %w", placeOf(text, int(syntax.Offset)-1), err)
		}
		return nil, errors.New("must be a JSON object with an entry for each model, such as " + example)
	}
	delete(entries, sampleKey)
	table := make(Table)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		price, err := parseEntry(entries[key])
		if err != nil {
			return nil, fmt.Errorf("model %q: %w", key, err)
		}
		if price != (Price{}) {
			table[key] = price
		}
	}
	if len(table) == 0 {
		return nil, errors.New("has no model with prices for tokens, such as " + example)
	}
	return table, nil
}

// checkText rejects another encoding, in which the JSON decoder would silently change the names of models.
func checkText(text []byte) error {
	if len(text) > maxFileBytes {
		return fmt.Errorf("is larger than %d MiB", maxFileBytes>>20)
	}
	for at := 0; at < len(text); {
		char, size := utf8.DecodeRune(text[at:])
		if char == 0 || char == utf8.RuneError && size == 1 {
			return fmt.Errorf("%s: the text is not in UTF-8", placeOf(text, at))
		}
		at += size
	}
	return nil
}

// placeOf returns the line and the column of the byte with an index.
func placeOf(text []byte, at int) string {
	before := text[:max(0, at)]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1)
}

func parseEntry(entry json.RawMessage) (price Price, err error) {
	var fields map[string]json.RawMessage
	if json.Unmarshal(entry, &fields) != nil {
		return price, errors.New("must be an object with input_cost_per_token and output_cost_per_token")
	}
	for _, field := range []struct {
		name  string
		price **float64
	}{
		{"input_cost_per_token", &price.Input},
		{"output_cost_per_token", &price.Output},
		{"cache_read_input_token_cost", &price.CacheRead},
		{"cache_creation_input_token_cost", &price.CacheWrite},
	} {
		value, isSet := fields[field.name]
		if !isSet {
			continue
		}
		err := json.Unmarshal(value, field.price) // null leaves it nil
		if usd := *field.price; err != nil || usd != nil && (*usd < 0 || *usd > maxPrice) {
			return price, fmt.Errorf("%s must be a number with the US dollars for one token, not %.40s", field.name, string(value))
		}
	}
	return price, nil
}
