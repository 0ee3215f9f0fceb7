// Package users keeps a node's ACL users equal to the cluster's. See docs/reference/users.md.
//
// The Raft catalogue stores each user as canonical rules. A [Service] turns ACL commands into updates of the catalogue.
// It confirms a version of the catalogue only after the event loops use it and the data directory has it, because a
// node that restarts without a quorum cannot learn from Raft which of its log entries are committed.
package users

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Catalog is the subset of [control.Catalog] that a Service uses.
type Catalog interface {
	Snapshot() control.Snapshot
	Subscribe(fn func(control.Snapshot))
	Update(ctx context.Context, kind ring.Kind, edit func(*ring.Section) (map[string]string, error)) error
}

// Server is the part of a node that enforces the users.
type Server interface {
	InstallUsers(ctx context.Context, users *acl.Users, clusterWide bool) error
	ACLLog() *acl.Log
}

// Options configure [Open].
type Options struct {
	Settings  *config.Store
	ClusterID func() string // "" until the node has created or found its cluster
	NodeID    ring.NodeID
	Password  string // requirepass as the process has read it, whatever CONFIG SET has done since
	Restarted bool   // the node has restarted within its process, so its settings may be older than its state file
	ACLPath   string // of aclfile, or ""
	Table     *command.Table
	Log       *slog.Logger
}

// lastReadPassword returns Password, or the one that the node has since taken from its password file.
func (o *Options) lastReadPassword() string {
	return cmp.Or(o.Settings.Load().PasswordFiles.Main, o.Password)
}

// Cluster holds the running parts that [Service.Start] connects.
type Cluster struct {
	Catalog Catalog
	Server  Server // must have started with its users unknown
	RPC     *rpc.Registry
	Level   func() int // the protocol level that all members support
}

// Service manages the users of one node. It is safe for concurrent use.
type Service struct {
	opt     Options
	cluster Cluster
	own     *acl.Users // from the ACL file and requirepass at startup

	writeFile func(path, text string) error // replaceFile, except in tests

	local     atomic.Pointer[local]
	stored    atomic.Pointer[ring.Section] // of state; nil while that is from the state file
	state     atomic.Pointer[state]        // nil while the users are unknown
	installed atomic.Pointer[view]         // likewise
	pending   atomic.Bool                  // see EditsPending
	wake      chan struct{}                // capacity 1: there is a new snapshot
	ready     chan struct{}                // see Ready
	markReady func()

	fileOps    sync.Mutex // serializes ACL LOAD, ACL SAVE and Reconcile; guards writes of local, and the fields below
	reconciled bool       // Reconcile has run with a quorum
	recorded   string     // content of the record file, or "" if that is unknown
	idle       bool       // Reconcile has nothing to do while the users have the version idleAt
	idleAt     uint64

	installing sync.Mutex // serializes install, and guards hooks
	hooks      []func()

	saving sync.Mutex // serializes writes of the state file, and guards saved
	saved  *state     // what a restart would begin with
}

// view is what the event loops go by.
type view struct {
	users       *acl.Users
	rules       ruleSet // lacks the default user if password defines that
	clusterWide bool
	passwords
}

// passwords are those of the default user, unless ACL defines it.
type passwords struct{ password, extraPassword string }

func passwordsOf(cfg *config.Config) passwords {
	return passwords{cfg.RequirePass, cfg.ExtraPassword()}
}

// ErrNeedsSecret refuses users on a bus that any client could join.
var ErrNeedsSecret = errors.New("ACL users need a cluster secret, because the cluster bus is reachable from other machines: set --cluster-secret-file on all nodes")

// Open reads the node's ACL file and state file. Call it before the node joins a cluster.
func Open(opt Options) (*Service, error) { return open(opt, replaceFile) }

func open(opt Options, writeFile func(path, text string) error) (*Service, error) {
	opt.Password = opt.lastReadPassword() // a restart within the process must not bring back a replaced password
	s := &Service{opt: opt, writeFile: writeFile, wake: make(chan struct{}, 1), ready: make(chan struct{})}
	s.markReady = sync.OnceFunc(func() { close(s.ready) })
	file, err := s.readFiles()
	if err != nil {
		return nil, err
	}
	s.own = s.compile(&view{rules: file.rules, passwords: passwordsOf(opt.Settings.Load())}, nil)
	if err := s.restore(); err != nil {
		return nil, err
	}
	s.state.Store(s.saved)
	s.restoreLocal(file)
	if opt.Settings.Load().BusExposed() && s.needsSecret() {
		return nil, ErrNeedsSecret
	}
	if err := s.checkOmitted(); err != nil {
		return nil, err
	}
	opt.Settings.BeforeSet(func(now *config.Config, _ []string) error {
		if now.BusExposed() && !opt.Settings.Load().BusExposed() && s.needsSecret() {
			return ErrNeedsSecret
		}
		return nil
	})
	return s, nil
}

func (s *Service) needsSecret() bool {
	st := s.state.Load()
	return len(s.local.Load().files.rules) > 0 || st != nil && len(st.rules) > 0
}

func (s *Service) dataPath(name string) string {
	return filepath.Join(s.opt.Settings.Load().DataDir(), name)
}

func (s *Service) statePath() string { return s.dataPath(stateFile) }

// restore sets s.saved from the state file, unless the users are unknown.
func (s *Service) restore() error {
	path, cluster := s.statePath(), s.opt.ClusterID()
	if cluster == "" && len(s.opt.Settings.Load().Join) > 0 {
		return markUnknown(path) // otherwise a crash while joining would leave a member that seems to have no users
	}
	text, err := readFile(path)
	var st *state
	switch {
	case errors.Is(err, fs.ErrNotExist): // the cluster is new, or has never had users
		s.saved = &state{cluster: cluster}
		return nil
	case err == nil && text == "":
		return nil
	case err == nil:
		st, err = decodeState(text)
	}
	if err == nil && st.cluster != cluster {
		err = errors.New("the file is from another cluster")
	}
	if err != nil {
		s.opt.Log.Error("cannot read the stored users; clients are refused until this node reaches a quorum", "file", path, "err", err)
	} else {
		s.saved = st
	}
	return nil
}

// Start installs the users, and keeps them up to date until the server closes.
func (s *Service) Start(c Cluster) {
	s.cluster = c
	s.handlePolls()
	s.handleLogQueries()
	c.Catalog.Subscribe(s.confirm)
	required := s.opt.Password != ""
	s.markPassword(required)
	s.opt.Settings.Watch(func(now *config.Config) {
		if next := s.opt.Password != "" && now.RequirePass != ""; next != required {
			required = next
			s.markPassword(required)
		}
		c.Server.ACLLog().SetMaxLen(now.ACLLogMaxLen)
		if v := s.installed.Load(); v == nil || v.passwords != passwordsOf(now) {
			s.install()
		}
	})
}

// Ready is closed once the node knows its users, and has tried to apply the edits of its files.
func (s *Service) Ready() <-chan struct{} { return s.ready }

// Watch calls fn after each change of the users, and at once if they are known. Calls are serial.
func (s *Service) Watch(fn func()) {
	s.installing.Lock()
	defer s.installing.Unlock()
	s.hooks = append(s.hooks, fn)
	if s.Known() {
		fn()
	}
}

// confirm puts a snapshot into effect. Until one is current, Raft may be replaying old entries, so only versions that
// are known to be newer count.
func (s *Service) confirm(snap control.Snapshot) {
	defer func() {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}()
	old := s.state.Load()
	next := &state{cluster: s.opt.ClusterID(), version: snap.Users.Version(), rules: sectionOf(snap.Users).rules}
	switch {
	case !snap.Current && (old == nil || old.cluster != next.cluster || next.version <= old.version):
		return
	case old == nil:
	case next.version == old.version && (old.cluster == next.cluster || old.cluster == "") && maps.Equal(next.rules, old.rules):
		if s.stored.Swap(snap.Users) == nil && next.version > 0 {
			s.install() // the record shows which edits the cluster has applied
		}
		return
	case next.version < old.version:
		s.opt.Log.Warn("the cluster's users are older than this node's, as after a recovery or a restored backup; check ACL LIST")
	}
	s.stored.Store(snap.Users)
	s.state.Store(next)
	s.install()
	if err := s.save(); err != nil {
		s.opt.Log.Error("cannot store the users; until a retry succeeds, restart this node only while it can reach a quorum", "err", err)
	}
}

// save brings the state file up to date, or else empties it, so that a restart does not use outdated users.
func (s *Service) save() error {
	s.saving.Lock()
	defer s.saving.Unlock()
	st := s.state.Load()
	if st == s.saved {
		return nil
	}
	err := s.writeFile(s.statePath(), st.encode())
	if err == nil {
		s.saved = st
	} else if st.version > 0 {
		s.saved, err = nil, errors.Join(err, markUnknown(s.statePath()))
	}
	return err
}

// enforced returns the users that the node goes by, and whether it has edits that wait.
func (s *Service) enforced(st *state) (rules ruleSet, waiting bool) {
	sec, l := &section{version: st.version, rules: st.rules}, *s.local.Load()
	if stored := s.stored.Load(); stored != nil {
		sec, l = s.prepare(stored)
	} else { // without the cluster's record, no edit is known to be applied
		l = l.align(sec, st.cluster)
	}
	return l.enforced(sec), len(l.edits(sec)) > 0
}

// install makes the event loops go by the current state, ACL file and requirepass.
func (s *Service) install() {
	s.installing.Lock()
	defer s.installing.Unlock()
	st, old := s.state.Load(), s.installed.Load()
	if st == nil {
		return
	}
	rules, waiting := s.enforced(st)
	v := &view{rules: rules, passwords: passwordsOf(s.opt.Settings.Load()), clusterWide: st.version > 0}
	v.users = s.compile(v, old)
	s.installed.Store(v)
	_ = s.cluster.Server.InstallUsers(context.Background(), v.users, v.clusterWide) // fails only at shutdown
	if old == nil && !waiting {
		s.markReady()
		if user := v.users.Default(); v.password != "" && (user.NoPass() || !user.CheckPassword(v.password)) {
			s.opt.Log.Warn("requirepass is not a password of the default user, which ACL defines; change that with CONFIG SET requirepass")
		}
	}
	for _, hook := range s.hooks {
		hook()
	}
}
