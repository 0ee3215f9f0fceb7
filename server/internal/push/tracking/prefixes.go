package tracking

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// prefixes says which clients of a loop want which prefixes, and collects the keys that they are to be told of.
type prefixes struct {
	groups   map[string]*group // by prefix
	patterns broker.Patterns[*group]
	found    []*group // scratch
	due      []*group // that have changes
	bytes    int      // of all changes
}

// group are the clients that want one prefix.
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
	// dueBytes is from which size on the changes that have been collected are told.
	dueBytes = 32 << 10
	// changeBytes is about what a change takes beside its key.
	changeBytes = 32
)

var (
	errManyPrefixes = fmt.Errorf("ERR a client may have at most %d prefixes", MaxPrefixes)
	errLongPrefix   = fmt.Errorf("ERR a prefix may have at most %d bytes", MaxPrefix)
)

// checkPrefixes says why a client that has some prefixes must not have more, or returns nil.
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

// patternsOf match the keys that have a prefix.
func patternsOf(prefix string) []string {
	if prefix == "" {
		return []string{"*", ""} // no other pattern matches the empty key
	}
	return []string{escapes.Replace(prefix) + "*"}
}

// want adds a prefix to those of a client.
func (l *Clients) want(c *Client, prefix string) {
	p := &l.prefixes
	g := p.groups[prefix]
	if g == nil {
		if p.groups == nil {
			p.groups = map[string]*group{}
		}
		g = &group{clients: map[*Client]struct{}{}}
		p.groups[prefix] = g
		for _, pattern := range patternsOf(prefix) {
			p.patterns.Add(pattern, g)
			l.wish(broker.Change, pattern)
		}
	}
	g.clients[c] = struct{}{}
	if at, has := slices.BinarySearch(c.Prefixes, prefix); !has {
		c.Prefixes = slices.Insert(c.Prefixes, at, prefix)
	}
}

// unwant ends all prefixes of a client.
func (l *Clients) unwant(c *Client) {
	p := &l.prefixes
	for _, prefix := range c.Prefixes {
		g := p.groups[prefix]
		if delete(g.clients, c); len(g.clients) > 0 {
			continue
		}
		delete(p.groups, prefix)
		for _, pattern := range patternsOf(prefix) {
			p.patterns.Remove(pattern)
			l.news.Want(broker.Change, pattern, -1)
		}
	}
}

// collect takes the change of a key. It reports false if those before it have to be told first.
func (p *prefixes) collect(it *broker.Item) bool {
	if p.bytes >= dueBytes {
		return false
	}
	p.found = p.patterns.Match(p.found[:0], it.Name)
	for _, g := range p.found {
		if len(g.changes) == 0 {
			p.due = append(p.due, g)
		}
		g.changes = append(g.changes, change{string(it.Name), it.Stamp})
		p.bytes += len(it.Name) + changeBytes
	}
	clear(p.found)
	return true
}

// broadcast tells the clients of a group of its changes, in one message each.
func (l *Clients) broadcast(g *group) {
	changes := g.changes
	g.changes = nil
	slices.SortFunc(changes, func(a, b change) int { return strings.Compare(a.key, b.key) })
	all := l.keysFor(nil, changes)
	message := appendKeys(nil, all...)
	for c := range g.clients {
		keys, told := all, message
		if c.NoLoop {
			keys = l.keysFor(c, changes)
			told = appendKeys(nil, keys...)
		}
		if len(keys) > 0 {
			l.tell(c, told, c.awaited != nil && slices.ContainsFunc(keys, func(key string) bool { _, ok := c.awaited[key]; return ok }))
		}
	}
}

// keysFor are the keys of sorted changes, each once. Those that only a client has changed are left out; the client may be nil.
func (l *Clients) keysFor(c *Client, changes []change) []string {
	keys := make([]string, 0, len(changes))
	for _, ch := range changes {
		if c == nil || !l.spares(c, ch.by) {
			keys = append(keys, ch.key)
		}
	}
	l.work += len(changes) * lookupCost
	return slices.Compact(keys)
}
