package config

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/glob"
)

// maxErrorName bounds, in bytes, how much of a name from outside an error repeats.
const maxErrorName = 128

// Store holds the settings of a running node: any number of readers take the present snapshot without waiting, CONFIG SET
// publishes the next.
type Store struct {
	cur atomic.Pointer[Config]

	mu    sync.Mutex // one Set at a time; guards what follows. Held while hooks run: a hook must not call Set or OnSet.
	hooks []func(old, now *Config)
	told  map[string]bool // settings without an effect of which the notes of a snapshot have told
}

// NewStore starts with c. An empty Dir is replaced by the path that it stands for, because whoever asks for dir wants a
// path.
func NewStore(c Config) *Store {
	c.Dir = c.DataDir()
	st := new(Store)
	st.cur.Store(&c)
	return st
}

// Load is the present snapshot. It never changes; take it anew to see a later one.
func (st *Store) Load() *Config { return st.cur.Load() }

// OnSet registers fn, which is called after each Set that has changed something: in the order of the Sets, one call at a
// time, and after Load returns the new snapshot.
func (st *Store) OnSet(fn func(old, now *Config)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hooks = append(st.hooks, fn)
}

// Follow calls fn with the present snapshot, and then as OnSet does. No Set can come between the two.
func (st *Store) Follow(fn func(now *Config)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hooks = append(st.hooks, func(_, now *Config) { fn(now) })
	fn(st.cur.Load())
}

// Get returns name and value of every setting whose name matches a glob pattern (* ? [a-z] [^a] \), in the order of names
// and without regard to case: CONFIG GET. Settings for those who test Redis itself need their full name, as there.
func (st *Store) Get(pattern string) [][2]string {
	c := st.Load()
	lower := strings.ToLower(pattern) // once: a client may send a pattern of megabytes
	if !strings.ContainsAny(pattern, "*?[") {
		if s := byName()[lower]; s != nil {
			return [][2]string{{lower, s.show(s.of(c))}}
		}
		return nil
	}
	lowered := []byte(lower)
	matches := func(name string) bool { return glob.Match(lowered, []byte(name)) }
	var out [][2]string
	for _, s := range settings() {
		if s.unlisted {
			continue
		}
		if matches(s.name) {
			out = append(out, [2]string{s.name, s.show(s.of(c))})
		}
		if s.older != "" && matches(s.older) {
			out = append(out, [2]string{s.older, s.show(s.of(c))})
		}
	}
	slices.SortFunc(out, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return out
}

// Set changes all of the settings in pairs (name, value), or none: CONFIG SET. The error is the whole text of Redis's
// reply, without the leading '-'.
func (st *Store) Set(pairs [][2]string) error {
	chosen, err := choose(pairs)
	if err != nil || len(chosen) == 0 {
		return err
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.cur.Load()
	now, err := old.with(chosen, pairs)
	if err != nil {
		return err
	}
	now.Notes = now.idleNotes(st.untold(chosen))
	st.cur.Store(now)
	for _, hook := range st.hooks {
		hook(old, now)
	}
	return nil
}

// untold are the names of the chosen settings that it is called with for the first time. The lock is held.
func (st *Store) untold(chosen []*setting) (names []string) {
	if st.told == nil {
		st.told = make(map[string]bool)
	}
	for _, s := range chosen {
		if !st.told[s.name] {
			st.told[s.name] = true
			names = append(names, s.name)
		}
	}
	return names
}

// Check is what Set would make of the present settings, or its error. It changes nothing.
func (st *Store) Check(pairs [][2]string) (*Config, error) {
	chosen, err := choose(pairs)
	if err != nil {
		return nil, err
	}
	return st.Load().with(chosen, pairs)
}

// choose is the settings that pairs are about.
func choose(pairs [][2]string) ([]*setting, error) {
	chosen := make([]*setting, len(pairs))
	for i, p := range pairs {
		s := lookup(p[0])
		switch {
		case s == nil:
			return nil, fmt.Errorf("ERR Unknown option or number of arguments for CONFIG SET - '%s'", printable(p[0]))
		case s.immutable:
			return nil, setError(p[0], "can't set immutable config")
		case slices.Contains(chosen[:i], s):
			return nil, setError(p[0], "duplicate parameter")
		}
		chosen[i] = s
	}
	return chosen, nil
}

// with is c with other values of some settings.
func (c *Config) with(chosen []*setting, pairs [][2]string) (*Config, error) {
	now := *c
	for i, s := range chosen {
		v, err := s.parse(s.of(&now), pairs[i][1])
		if err != nil {
			return nil, setError(pairs[i][0], err.Error())
		}
		if s.atStart && s.show(v) != s.show(s.of(c)) {
			return nil, setError(pairs[i][0], "can't set immutable config")
		}
		s.of(&now).Set(v)
	}
	if err := now.Check(); err != nil && len(chosen) > 0 {
		return nil, setError(pairs[0][0], err.Error())
	}
	return &now, nil
}

// setError is the reply to a CONFIG SET that fails because of a setting that there is.
func setError(name, why string) error {
	return fmt.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - %s", strings.ToLower(name), why)
}

// printable cuts a name that came from a client to what an error may repeat on one line.
func printable(name string) string {
	if len(name) > maxErrorName {
		name = name[:maxErrorName]
	}
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, name)
}
