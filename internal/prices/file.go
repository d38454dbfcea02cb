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
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/internal/textfile"
)

const maxFileBytes = 256 << 20 // LiteLLM's file has about 6 MB

// sampleKey is the entry in which LiteLLM's file explains its fields. Its prices are all 0.
const sampleKey = "sample_spec"

const example = `{"my-model": {"input_cost_per_token": 0.000002, "output_cost_per_token": 0.00001}}`

// Load reads a file in UTF-8, or in UTF-16 with a byte-order mark. An error names the file and the place in it.
func Load(path string) (*Table, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(file), maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	table, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return table, nil
}

// Parse reads the text of such a file, in UTF-8.
func Parse(text []byte) (*Table, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	var entries map[string]json.RawMessage
	if err := json.Unmarshal(text, &entries); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("%s: %w", positionOf(text, int(syntax.Offset)-1), err)
		}
		return nil, errors.New("must be a JSON object with an entry for each model, such as " + example)
	}
	delete(entries, sampleKey)
	table, err := tableOf(entries)
	if err == nil && len(table.models) == 0 {
		return nil, errors.New("has no model with prices for tokens, such as " + example)
	}
	return table, err
}

func tableOf(entries map[string]json.RawMessage) (*Table, error) {
	table := &Table{models: make(map[string]*Model), providers: make(map[string]bool)}
	aliases := make(map[string]string)
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		model, aliasOf, err := parseEntry(key, entries[key])
		switch {
		case err != nil:
			return nil, fmt.Errorf("model %q: %w", key, err)
		case model != nil:
			table.models[key] = model
		case aliasOf != "":
			aliases[key] = aliasOf
		}
		if provider, _, hasProvider := strings.Cut(key, "/"); hasProvider {
			table.providers[provider] = true
		}
	}
	return table, table.addAliases(aliases)
}

// parseEntry returns the prices of an entry. If it has none, it can name the entry whose prices hold.
func parseEntry(key string, raw json.RawMessage) (model *Model, aliasOf string, err error) {
	var entry fields
	if json.Unmarshal(raw, &entry) != nil {
		return nil, "", errors.New("must be an object with input_cost_per_token and output_cost_per_token")
	}
	if entry == nil { // null
		return nil, "", nil
	}
	if err := entry.read("alias_of", &aliasOf, "the key of another model"); err != nil {
		return nil, "", err
	}
	model, err = parseModel(key, entry)
	return model, aliasOf, err
}

// maxAliasChain is far more aliases than lead to one model.
const maxAliasChain = 16

// addAliases gives each alias the prices of its model, if that has some.
func (t *Table) addAliases(aliases map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(aliases)) {
		target := key
		for steps := 0; aliases[target] != ""; steps++ {
			if steps == maxAliasChain {
				return fmt.Errorf("model %q: alias_of leads in a circle, or through more than %d aliases", key, maxAliasChain)
			}
			target = aliases[target]
		}
		if model := t.models[target]; model != nil {
			t.models[key] = model
		}
	}
	return nil
}

// checkText rejects another encoding, in which the JSON decoder would silently change the names of models.
func checkText(text []byte) error {
	if len(text) > maxFileBytes {
		return fmt.Errorf("is larger than %d MiB", maxFileBytes>>20)
	}
	for at := 0; at < len(text); {
		char, size := utf8.DecodeRune(text[at:])
		if char == 0 || char == utf8.RuneError && size == 1 {
			return fmt.Errorf("%s: the text is not in UTF-8", positionOf(text, at))
		}
		at += size
	}
	return nil
}

// positionOf returns the line and the column of the byte with an index.
func positionOf(text []byte, at int) string {
	before := text[:max(0, at)]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1)
}
