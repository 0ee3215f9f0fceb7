package tracking

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// prefixes holds the BCAST prefixes of one loop's clients, and buffers the changed keys for each.
type prefixes struct {
	groups   map[string]*group // by prefix
	patterns broker.Patterns[*group]
	found    []*group // scratch
	due      []*group // groups with buffered changes
	bytes    int      // total size of the buffered changes
}

// group holds the clients that track one prefix.
type group struct {
	clients map[*Client]struct{}
	changes []change
}

type change struct {
	key string
	by  broker.Stamp
}

const (
	// MaxPrefixes is how many prefixes a client may have, and MaxPrefix how many bytes each.
	MaxPrefixes, MaxPrefix = 1024, (broker.MaxPattern - 1) / 2
	// dueBytes is the size at which buffered changes must be flushed.
	dueBytes = 32 << 10
	// changeBytes is the approximate overhead of a change, excluding its key.
	changeBytes = 32
)

var (
	errManyPrefixes = fmt.Errorf("ERR too many tracking prefixes: the limit is %d per client", MaxPrefixes)
	errLongPrefix   = fmt.Errorf("ERR tracking prefix exceeds the limit of %d bytes", MaxPrefix)
)

// checkPrefixes returns an error if adding more to a client's prefixes would exceed a limit or cause an overlap.
func checkPrefixes(has, more []string) error {
	if len(has)+len(more) > MaxPrefixes {
		return errManyPrefixes
	}
	if slices.ContainsFunc(more, func(p string) bool { return len(p) > MaxPrefix }) {
		return errLongPrefix
	}
	for i, p := range more {
		overlaps := func(other string) bool { return strings.HasPrefix(p, other) || strings.HasPrefix(other, p) }
		if at := slices.IndexFunc(has, overlaps); at >= 0 {
			return overlap(p, "an existing", has[at])
		}
		if at := slices.IndexFunc(more[i+1:], overlaps); at >= 0 {
			return overlap(p, "another provided", more[i+1+at])
		}
	}
	return nil
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func overlap(p, which, other string) error {
	//nolint:staticcheck // it ends as Redis's does
	return fmt.Errorf("ERR Prefix '%s' overlaps with %s prefix '%s'. Prefixes for a single client must not overlap.", oneLine.Replace(p), which, oneLine.Replace(other))
}

var escapes = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// patternsOf returns the glob patterns that match the keys with a prefix.
func patternsOf(prefix string) []string {
	if prefix == "" {
		return []string{"*", ""} // no other pattern matches the empty key
	}
	return []string{escapes.Replace(prefix) + "*"}
}

func (cs *Clients) addPrefix(c *Client, prefix string) {
	p := &cs.prefixes
	g := p.groups[prefix]
	if g == nil {
		if p.groups == nil {
			p.groups = map[string]*group{}
		}
		g = &group{clients: map[*Client]struct{}{}}
		p.groups[prefix] = g
		for _, pattern := range patternsOf(prefix) {
			p.patterns.Add(pattern, g)
			cs.subscribe(broker.Change, pattern)
		}
	}
	g.clients[c] = struct{}{}
	if at, has := slices.BinarySearch(c.Prefixes, prefix); !has {
		c.Prefixes = slices.Insert(c.Prefixes, at, prefix)
		cs.tracker.broker.Memory().Add(prefixCost(prefix))
	}
}

func (cs *Clients) removePrefixes(c *Client) {
	p := &cs.prefixes
	for _, prefix := range c.Prefixes {
		cs.tracker.broker.Memory().Add(-prefixCost(prefix))
		g := p.groups[prefix]
		if delete(g.clients, c); len(g.clients) > 0 {
			continue
		}
		delete(p.groups, prefix)
		for _, pattern := range patternsOf(prefix) {
			p.patterns.Remove(pattern)
			cs.events.AddSubscribers(broker.Change, pattern, -1)
		}
	}
}

// collect buffers a key change. It returns false if the buffer must be flushed first.
func (p *prefixes) collect(ev *broker.Event) bool {
	if p.bytes >= dueBytes {
		return false
	}
	p.found = p.patterns.Match(p.found[:0], ev.Name)
	for _, g := range p.found {
		if len(g.changes) == 0 {
			p.due = append(p.due, g)
		}
		g.changes = append(g.changes, change{string(ev.Name), ev.Stamp})
		p.bytes += len(ev.Name) + changeBytes
	}
	clear(p.found)
	return true
}

// broadcast sends each client of g one invalidation for the buffered changes of the keys that it may access.
func (cs *Clients) broadcast(g *group) {
	changes := g.changes
	g.changes = nil
	slices.SortFunc(changes, func(a, b change) int { return strings.Compare(a.key, b.key) })
	all := cs.keysFor(nil, changes)
	message := appendKeys(nil, all...)
	for c := range g.clients {
		keys, encoded := all, message
		if allowed := c.conn.KeyFilter(); c.NoLoop || allowed != nil {
			keys = cs.hideForbidden(c, cs.keysFor(c, changes), allowed)
			encoded = appendKeys(nil, keys...)
		}
		if len(keys) > 0 {
			cs.invalidate(c, encoded, c.blockingKeys != nil && slices.ContainsFunc(keys, func(key string) bool { _, ok := c.blockingKeys[key]; return ok }))
		}
	}
}

// hideForbidden returns the keys that c may be told of. If c may have cached one of the others, it invalidates
// everything instead. A user without access to keys listens for connections of other users.
func (cs *Clients) hideForbidden(c *Client, keys []string, allowed func(key []byte) bool) []string {
	if allowed == nil {
		return keys
	}
	visible := slices.DeleteFunc(keys, func(key string) bool { return !allowed([]byte(key)) })
	if len(visible) < len(keys) && (c.UserChanged || !c.conn.HasKeyAccess()) {
		c.UserChanged = false
		cs.invalidateAll(c)
		return nil
	}
	return visible
}

// keysFor returns the distinct keys of sorted changes, except c's own NOLOOP writes. c may be nil.
func (cs *Clients) keysFor(c *Client, changes []change) []string {
	keys := make([]string, 0, len(changes))
	for _, ch := range changes {
		if c == nil || !cs.isOwnWrite(c, ch.by) {
			keys = append(keys, ch.key)
		}
	}
	cs.work += len(changes) * lookupCost
	return slices.Compact(keys)
}
