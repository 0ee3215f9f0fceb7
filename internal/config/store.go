package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/glob"
)

// maxErrorName is the most bytes of an untrusted name that an error quotes.
const maxErrorName = 128

// Store holds a running node's settings as a snapshot that is read without locks and replaced by CONFIG SET.
type Store struct {
	cur atomic.Pointer[Config]

	mu    sync.Mutex // serializes Set; held while hooks run, so they must not call Set or OnSet
	hooks []func(old, now *Config)
	steps []func(now *Config, names []string) error
	noted map[string]bool // settings that need no further "no effect" note
}

// NewStore returns a Store that holds c. It fills in an empty Dir, so that CONFIG GET dir shows a real path.
func NewStore(c Config) *Store {
	c.Dir, c.StartedAt = c.DataDir(), c.Base()
	st := new(Store)
	st.cur.Store(&c)
	return st
}

// Load returns the current snapshot, which must not be modified.
func (st *Store) Load() *Config { return st.cur.Load() }

// CopyLocal copies to c the current values of the settings that CONFIG SET changes only on this node. The others keep
// their values in c, because a cluster must be able to tell its overrides from a node's flags.
func (st *Store) CopyLocal(c *Config) {
	now := st.Load()
	if !now.RandomSecret { // each start decides on that anew
		c.ClusterSecret, c.FileSecrets = now.ClusterSecret, now.FileSecrets
	}
	c.StartedAt, c.NamesRDB, c.PasswordFiles = now.StartedAt, now.NamesRDB, now.PasswordFiles
	for _, s := range settings() {
		if !s.immutable && !s.atStart && !s.shared && !s.clusterWide && s.name != ReplicasSetting {
			s.fieldOf(c).Set(s.fieldOf(now))
		}
	}
}

// OnSet registers fn to run after each successful Set has published its snapshot. Calls are serial and in order.
func (st *Store) OnSet(fn func(old, now *Config)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hooks = append(st.hooks, fn)
}

// BeforeSet registers fn to apply settings that can fail, such as a port. names are the settings that Set was given. If
// fn fails, it must have changed nothing; Set then calls the earlier functions with the old snapshot, and fails.
func (st *Store) BeforeSet(fn func(now *Config, names []string) error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.steps = append(st.steps, fn)
}

// applySteps runs the BeforeSet functions. The caller must hold st.mu.
func (st *Store) applySteps(old, now *Config, names []string) error {
	for i, step := range st.steps {
		err := step(now, names)
		if err == nil {
			continue
		}
		for _, undo := range slices.Backward(st.steps[:i]) {
			if failed := undo(old, names); failed != nil {
				err = fmt.Errorf("%w; the rollback failed too: %w", err, failed)
			}
		}
		return err
	}
	return nil
}

// Watch calls fn with the current snapshot and, without missing any, with every later one.
func (st *Store) Watch(fn func(now *Config)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.hooks = append(st.hooks, func(_, now *Config) { fn(now) })
	fn(st.cur.Load())
}

// Get implements CONFIG GET: it returns the settings that match a case-insensitive glob, sorted by name. As in Redis,
// hidden test settings match only their exact name.
func (st *Store) Get(pattern string) [][2]string {
	c := st.Load()
	lower := strings.ToLower(pattern) // done up front, since the pattern may be megabytes long
	if !strings.ContainsAny(pattern, "*?[") {
		if s := byName()[lower]; s != nil {
			return [][2]string{{lower, s.shown(c)}}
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
			out = append(out, [2]string{s.name, s.shown(c)})
		}
		if s.alias != "" && matches(s.alias) {
			out = append(out, [2]string{s.alias, s.shown(c)})
		}
	}
	slices.SortFunc(out, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return out
}

// Set implements CONFIG SET: it applies the (name, value) pairs atomically. An error is a complete Redis error reply,
// without the leading '-'.
func (st *Store) Set(pairs [][2]string) error {
	chosen, err := lookupMutable(pairs)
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
	names := make([]string, len(chosen))
	for i, s := range chosen {
		names[i] = s.name
	}
	if err := st.applySteps(old, now, names); err != nil {
		return setError(names[0], strings.Join(strings.Fields(err.Error()), " "))
	}
	now.Notes = append(now.Notes, now.noEffectNotes(st.markNoted(chosen, pairs))...)
	if i := slices.Index(names, "maxmemory"); i >= 0 {
		now.Notes = append(now.Notes, percentNotes(cgroup.Current().Memory, pairs[i][1])...)
	}
	st.publish(old, now)
	return nil
}

// publish replaces the snapshot and runs the hooks. The caller must hold st.mu.
func (st *Store) publish(old, now *Config) {
	st.cur.Store(now)
	for _, hook := range st.hooks {
		hook(old, now)
	}
}

// markNoted returns the values of the settings that it has not seen before, by name. The caller must hold st.mu.
func (st *Store) markNoted(chosen []*setting, pairs [][2]string) map[string]string {
	values := make(map[string]string)
	if st.noted == nil {
		st.noted = make(map[string]bool)
	}
	for i, s := range chosen {
		if !st.noted[s.name] {
			st.noted[s.name], values[s.name] = true, pairs[i][1]
		}
	}
	return values
}

// Check is a dry run of Set. It returns the configuration that would result.
func (st *Store) Check(pairs [][2]string) (*Config, error) {
	chosen, err := lookupMutable(pairs)
	if err != nil {
		return nil, err
	}
	return st.Load().with(chosen, pairs)
}

// lookupMutable returns the setting for each pair. It rejects unknown, immutable and duplicate names.
func lookupMutable(pairs [][2]string) ([]*setting, error) {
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

// with returns a validated copy of c with pairs applied.
func (c *Config) with(chosen []*setting, pairs [][2]string) (*Config, error) {
	now := *c
	now.Notes = nil // those of the previous snapshot
	for i, s := range chosen {
		v, err := s.parse(s.fieldOf(&now), pairs[i][1])
		if err != nil {
			return nil, setError(pairs[i][0], err.Error())
		}
		if s.fieldOf(&now).Set(v); !s.atStart {
			continue
		}
		if s.shown(&now) != s.shown(c) {
			return nil, setError(pairs[i][0], "can't set immutable config")
		}
		s.fieldOf(&now).Set(s.fieldOf(c)) // dir keeps its spelling
	}
	if now.DBFilename != c.DBFilename {
		if err := now.renameRDB(c.DBFilename); err != nil {
			return nil, err
		}
	}
	if now.ClusterSecretFile != c.ClusterSecretFile {
		if err := now.switchSecretFile(); err != nil {
			return nil, setError("cluster-secret-file", err.Error())
		}
	}
	if err := cmp.Or(now.checkPortChange(), now.Check()); err != nil && len(chosen) > 0 {
		return nil, setError(pairs[0][0], err.Error())
	}
	return &now, nil
}

// setError returns CONFIG SET's error for a known setting.
func setError(name, why string) error {
	return fmt.Errorf("ERR CONFIG SET failed (possibly related to argument '%s') - %s", strings.ToLower(name), why)
}

// printable truncates an untrusted name and blanks its control characters, for use in an error.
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
