// Package json implements the JSON.* commands of Redis 8.8. Package jsondoc has the stored form of a document, and
// package jsonpath the paths. docs/develop/json.md lists the limits and the differences from Redis.
//
// Most writes are replicated verbatim, so their results depend only on their arguments and on the document's text.
// Limits on work and size depend on the stored form too, and therefore do not apply on replicas.
package json

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

// The versions of the RDB format. Every Redis 8 and valkey-json read text.
const (
	textVersion = 3
	cborVersion = 4
)

// maxDecodedSize leaves a margin for a document that a release with another stored form has accepted, in bytes.
const maxDecodedSize = jsondoc.MaxSize + jsondoc.MaxSize/4

// Type is the value type of JSON documents.
type Type struct{}

// Describe implements command.ValueType.
func (Type) Describe() command.TypeInfo {
	return command.TypeInfo{
		ID: rdbmodule.NewID("ReJSON-RL", textVersion), Module: "ReJSON", ModuleVersion: 80800,
		Category: "json", Title: "JSON", Level: feature.ValueTypes,
	}
}

// Encode implements command.ValueType.
func (Type) Encode(w *rdbmodule.Writer, value []byte) {
	w.Bytes(textOf(value))
}

// Decode implements command.ValueType.
func (Type) Decode(r *rdbmodule.Reader) ([]byte, error) {
	switch r.ID.Version() {
	case textVersion:
		h, text := newCall(), r.Bytes()
		defer h.release()
		v, err := h.parser.Append(nil, text, jsondoc.ParseOptions{MaxSize: maxDecodedSize})
		return v.Value, err
	case cborVersion:
		return jsondoc.FromCBOR(r.Bytes(), maxDecodedSize)
	}
	return nil, fmt.Errorf("version %d of ReJSON-RL is not supported", r.ID.Version())
}

// Len implements command.ValueType. It counts the children of the root, or 1 for a scalar.
func (Type) Len(value []byte) int {
	if root := jsondoc.Value(value); root.IsContainer() {
		return root.Len()
	}
	return 1
}

// Preview implements command.ValueType.
func (Type) Preview(value []byte, limit int) (text []byte, cut bool) {
	p := jsondoc.Printer{Limit: limit}
	p.Value(value)
	return p.B[:min(limit, len(p.B))], p.Full()
}
