package prices

import (
	"maps"
	"regexp"
	"strings"

	"github.com/runlog/runlog/internal/modelcall"
)

// Table has the prices of models. It is never changed.
type Table struct {
	models    map[string]*Model // by their keys in the file
	providers map[string]bool   // with which keys begin, as in "azure/gpt-5"
}

// WithShortNames returns a table that also finds each model by its shortened names.
func (t *Table) WithShortNames(shorten func(string) string) *Table {
	if t == nil {
		return nil
	}
	models := maps.Clone(t.models)
	for key, model := range t.models { // in any order
		models[shorten(key)] = model
		if provider, name, hasProvider := strings.Cut(key, "/"); hasProvider {
			models[shorten(provider)+"/"+shorten(name)] = model
		}
	}
	return &Table{models: models, providers: t.providers}
}

// Find returns the prices of a call's model, and the key that has matched. Without an entry, the model is nil, and the key is
// the one that would match first.
func (t *Table) Find(names *modelcall.Names) (key string, model *Model) {
	for _, name := range modelNames(names) {
		if key, model := t.find(names.Provider, name); model != nil {
			return key, model
		}
	}
	return names.Label(), nil
}

// versionSuffix is what a provider adds to the name of a model for one of its versions, such as -2026-08-06, @001 or -v1:0.
var versionSuffix = regexp.MustCompile(`^([-@](\d{3,8}|\d{4}-\d\d-\d\d))?(-v\d+(:\d+)?)?$`)

// modelNames returns the names under which the file can have the model that has replied, the best first. The requested name is
// among them only if it is a name of that model, because a router can let any model reply.
func modelNames(names *modelcall.Names) []string {
	replied, requested := names.Model, names.Requested
	if requested == "" || replied == "" {
		return []string{replied}
	}
	// The request names a route to the model, which can have a price of its own, as in us.anthropic.MODEL-v1:0.
	if route, version, found := strings.Cut(requested, replied); found && versionSuffix.MatchString(version) {
		if strings.HasSuffix(route, ".") || strings.HasSuffix(route, "/") {
			return []string{requested, replied}
		}
		if route == "" {
			return []string{replied, requested}
		}
	}
	if version, found := strings.CutPrefix(replied, strings.TrimSuffix(requested, "-latest")); found && versionSuffix.MatchString(version) {
		return []string{replied, requested}
	}
	return []string{replied}
}

func (t *Table) find(storedProvider, name string) (key string, model *Model) {
	// The AI SDK adds the API to the provider, as in "openai.responses".
	provider, _, _ := strings.Cut(storedProvider, ".")
	vendor := vendorOf(storedProvider)
	plain := name
	if vendor == gemini || vendor == vertex {
		plain = strings.TrimPrefix(name, "models/")
	}
	for _, key := range []string{provider + "/" + name, vendor + "/" + plain} {
		if model := t.models[key]; model != nil && provider != "" {
			return key, model
		}
	}
	if model := t.models[plain]; model != nil && !t.isOfOtherVendor(model, provider, vendor) {
		return plain, model
	}
	return "", nil
}

// isOfOtherVendor reports whether the entry with a bare name has the price at which another vendor sells the model.
func (t *Table) isOfOtherVendor(model *Model, provider, vendor string) bool {
	switch {
	case model.vendor == "", model.isSoldBy(provider), model.isSoldBy(vendor):
		return false
	// Each server with OpenAI's API is stored as openai, so that name says nothing about the vendor.
	case provider == "openai":
		return false
	// Libraries use the name google for both of Google's APIs.
	case vendor == gemini && provider != gemini && model.isSoldBy(vertex):
		return false
	}
	return t.providers[provider] || t.providers[vendor]
}

// isSoldBy reports whether the model's litellm_provider is a vendor or one of its APIs, such as bedrock_converse.
func (m *Model) isSoldBy(vendor string) bool {
	api, found := strings.CutPrefix(m.vendor, vendor)
	return found && (api == "" || api[0] == '-' || api[0] == '_')
}

// The file's names for Google's two APIs.
const (
	gemini = "gemini"
	vertex = "vertex_ai"
)

// vendorOf returns the file's name for a provider, as libraries report it.
func vendorOf(provider string) string {
	name, api, _ := strings.Cut(provider, ".")
	switch name {
	case "google":
		if strings.HasPrefix(api, "vertex") {
			return vertex
		}
		return gemini
	case "google_genai":
		return gemini
	case "vertex", "google_vertexai", "anthropic-vertex", "anthropic_vertexai":
		return vertex
	case "amazon-bedrock", "amazon_bedrock", "bedrock_converse":
		return "bedrock"
	case "togetherai", "together":
		return "together_ai"
	case "fireworks":
		return "fireworks_ai"
	}
	return name
}
