package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	previewBytes  = 256
	lookupTimeout = rpc.AskTimeout / 2 // longest wait for a transaction to unlock the slot
)

var (
	errNotServed = errors.New("the node does not serve the key's slot now; try again")
	errLocked    = errors.New("a transaction or script has locked the key's slot; try again")
)

type keyQuery struct {
	Key        *string `json:"key"` // escaped; "" is a valid key
	DB         int     `json:"db"`
	HideValues bool    `json:"hide_values"`
}

// parse validates q and returns its key.
func (q keyQuery) parse() ([]byte, error) {
	switch {
	case q.Key == nil:
		return nil, fmt.Errorf(`%w: key is required, as in {"key":"user:1"}`, rpc.ErrQuery)
	case q.DB < 0 || q.DB >= store.Databases:
		return nil, fmt.Errorf("%w: db must be from 0 to %d", rpc.ErrQuery, store.Databases-1)
	}
	return unescape(*q.Key), nil
}

// keyInfo is what the primary reports about a key.
type keyInfo struct {
	Exists        bool   `json:"exists"`
	Type          string `json:"type"`
	Encoding      string `json:"encoding"`
	TTLMilli      int64  `json:"ttl_ms"` // -1 = none
	Bytes         int    `json:"bytes"`  // as MEMORY USAGE
	Length        int    `json:"length"`
	Preview       string `json:"preview"`
	PreviewCut    bool   `json:"preview_cut"`
	PreviewHidden bool   `json:"preview_hidden,omitempty"`
}

type keyView struct {
	Key  string `json:"key"`
	DB   int    `json:"db"`
	Slot uint16 `json:"slot"`
	keyInfo
	Primary  string            `json:"primary"`
	Replicas []string          `json:"replicas"` // in-sync replicas
	Missing  []rpc.MissingNode `json:"missing"`  // always empty: the view fails if the primary does not reply
}

// RegisterLookup installs the "key" view and its RPC handler.
func RegisterLookup(reg *rpc.Registry, src *Source) {
	rpc.HandleTopic(reg, "key", func(_ context.Context, _ ring.NodeID, q keyQuery) (keyInfo, error) { return src.inspect(q) })
	rpc.HandleView(reg, "key", func(ctx context.Context, q keyQuery) (keyView, error) { return lookUp(ctx, reg, src, q) })
}

// lookUp asks the key's primary.
func lookUp(ctx context.Context, reg *rpc.Registry, src *Source, q keyQuery) (keyView, error) {
	key, err := q.parse()
	if err != nil {
		return keyView{}, err
	}
	v := keyView{Key: escape(key), DB: q.DB, Slot: ring.SlotOf(key), Replicas: []string{}, Missing: []rpc.MissingNode{}}
	m := src.Map()
	slot, members := &m.Slots[v.Slot], reg.Members()
	primary := slices.IndexFunc(members, func(n rpc.Member) bool { return n.ID == m.ID(slot.Primary) })
	if primary < 0 {
		return v, fmt.Errorf("slot %d has no primary; see cachectl status", v.Slot)
	}
	v.Primary = members[primary].Addr
	for _, i := range slot.Copies() {
		if slot.IsInSync(i) && src.Responsive(m.ID(slot.Primary), m.ID(i)) {
			v.Replicas = append(v.Replicas, m.Node(i).Addr)
		}
	}
	slices.Sort(v.Replicas)
	if v.keyInfo, err = rpc.Ask[keyInfo](ctx, reg, members[primary], "key", q); err != nil {
		return v, fmt.Errorf("cannot look up the key on %s, the primary of slot %d: %w", v.Primary, v.Slot, err)
	}
	return v, nil
}

// inspect describes a key of this node.
func (s *Source) inspect(q keyQuery) (keyInfo, error) {
	info := keyInfo{Type: "none", TTLMilli: -1}
	key, err := q.parse()
	if err != nil {
		return info, err
	}
	if !s.Leased() { // before its first lease, a node may not have the cluster's hash function
		return info, errNotServed
	}
	ref := s.Keyspace.Ref(ring.SlotOf(key), q.DB, key)
	var preview []byte
	if !s.read(ref.Slot, lookupTimeout, func() {
		if !s.Primary(ref.Slot) {
			err = errNotServed
			return
		}
		now := time.Now().UnixMilli()
		it := s.Keyspace.Lookup(ref, now, store.Hide)
		if !it.Exists() {
			return
		}
		info.Exists, info.Type, info.Encoding = true, s.Table.TypeName(it), it.Encoding().String()
		info.Bytes, info.Length = it.Size(), s.length(it)
		if at := it.ExpireAt(); at != 0 {
			info.TTLMilli = max(at-now, 0)
		}
		switch vt := s.Table.ValueTypeOf(it); {
		case it.Type() != store.TypeString && vt == nil:
		case q.HideValues:
			info.PreviewHidden = true
		case vt != nil:
			preview, info.PreviewCut = vt.Preview(it.Value(), previewBytes)
		default:
			preview, info.PreviewCut = prefix(it.Value(), previewBytes)
		}
	}) {
		return info, errLocked
	}
	info.Preview = escape(preview)
	return info, err
}

// prefix copies at most limit bytes of b, and reports whether b is longer.
func prefix(b []byte, limit int) (head []byte, cut bool) {
	return slices.Clone(b[:min(len(b), limit)]), len(b) > limit
}
