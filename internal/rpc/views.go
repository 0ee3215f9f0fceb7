package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// MaxQuery limits the JSON query passed to [Registry.View], in bytes.
const MaxQuery = 256 << 10

// Errors that [Registry.View] returns for a bad request.
var (
	ErrNoView = errors.New("no such view")
	ErrQuery  = errors.New("invalid query")
)

// HandleView registers fn to build the named view. fn must not change keys or settings. Its query is a JSON object,
// which may be empty. To reject a query, fn wraps [ErrQuery].
func HandleView[Q, V any](r *Registry, name string, fn func(ctx context.Context, q Q) (V, error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.views[name] = func(ctx context.Context, _ ring.NodeID, query []byte) (any, error) {
		var q Q
		if len(bytes.TrimSpace(query)) > 0 {
			if err := json.Unmarshal(query, &q); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrQuery, err)
			}
		}
		return fn(ctx, q)
	}
}

// View builds the named cluster-wide report and returns it as JSON. The query may be empty.
func (r *Registry) View(ctx context.Context, name string, query []byte) ([]byte, error) {
	if len(query) > MaxQuery {
		return nil, fmt.Errorf("%w: longer than %d bytes", ErrQuery, MaxQuery)
	}
	r.mu.RLock()
	fn := r.mu.views[name]
	r.mu.RUnlock()
	if fn == nil {
		return nil, fmt.Errorf("%w; available views: %s", ErrNoView, strings.Join(r.Views(), ", "))
	}
	view, err := fn(ctx, r.self.ID, query)
	if err != nil {
		return nil, err
	}
	return json.Marshal(view)
}

// Views returns the sorted names of all views.
func (r *Registry) Views() []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Sorted(maps.Keys(r.mu.views))
}
