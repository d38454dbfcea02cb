// Package prices reads the prices of models' tokens, in the format of LiteLLM's model_prices_and_context_window.json.
//
// Begin with [Load].
package prices
