// Package prices says what a model call costs, by a file in the format of LiteLLM's model_prices_and_context_window.json.
//
//	file.go      [Load] reads the file into a [Table]
//	table.go     finds the entry of a model
//	model.go     chooses the tariff that holds at a time, with off_peak.go
//	tariff.go    reads the prices of one entry
//	cost.go      [Tariff.Cost] prices one call
package prices
