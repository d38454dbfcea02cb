// Package pricelist makes the prices of a node in a test.
package pricelist

import (
	"encoding/json"

	"github.com/runlog/runlog/internal/prices"
)

// T is a test, a benchmark or one case of a property.
type T interface {
	Helper()
	Fatal(args ...any)
}

// Parse returns the prices in the text of a file.
func Parse(t T, text string) *prices.Table {
	t.Helper()
	table, err := prices.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// OfInput returns prices in which only the input has a price: the US dollars for one token, by the model's key.
func OfInput(t T, usd map[string]float64) *prices.Table {
	t.Helper()
	entries := make(map[string]map[string]float64)
	for key, price := range usd {
		entries[key] = map[string]float64{"input_cost_per_token": price}
	}
	text, err := json.Marshal(entries)
	if err != nil {
		t.Fatal(err)
	}
	return Parse(t, string(text))
}
