package users

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	topicEdits     = "acl-edits" // asks for the votes of a node's edits
	reconcileEvery = time.Second
	// slowTicks is the number of ticks between checks of a difference that has lasted that long.
	slowTicks      = 10
	maxLoggedNames = 20
)

var errOtherVersion = errors.New("this node has another version of the users")

// Run reconciles the node's files with the cluster, and retries a failed write of the state file, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	ticks, tick := clock.NewTicker(reconcileEvery)
	defer tick.Stop()
	for logged, age, level := "", 0, 0; ; age++ {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case <-s.wake:
			age = 0
		}
		_ = s.save() // confirm has logged the first failure
		if age > slowTicks && age%slowTicks != 0 && s.cluster.Level() == level {
			continue
		}
		level = s.cluster.Level()
		why := s.Reconcile(ctx)
		if why != "" && why != logged && ctx.Err() == nil {
			s.opt.Log.Warn("this node's files differ from those that the cluster has applied", "reason", why)
		}
		logged = why
	}
}

// Reconcile applies the edits of the node's files that are due. If the files still differ from those that the cluster
// has applied, it returns the reason.
func (s *Service) Reconcile(ctx context.Context) (differs string) {
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	snap := s.cluster.Catalog.Snapshot()
	if idle := s.idle && s.idleAt == snap.Users.Version(); idle || !snap.Current || !s.Known() {
		return ""
	}
	err := s.commitEdits(ctx, snap.Users)
	stored := s.cluster.Catalog.Snapshot().Users
	sec, l := s.prepare(stored)
	if sec.version > 0 && s.keepsRecord(stored) {
		l = l.settle(sec, s.onDisk())
	}
	err = errors.Join(err, s.setLocal(l))
	s.pending.Store(sec.version > 0 && len(l.edits(sec)) > 0)
	s.markReady()
	s.reconciled = true
	if differs = s.difference(sec, l); err != nil {
		differs = err.Error()
	}
	s.idle, s.idleAt = differs == "" && s.keepsRecord(stored), snap.Users.Version()
	return differs
}

// keepsRecord reports whether the cluster may store a record, without which it applies no edits.
func (s *Service) keepsRecord(stored *ring.Section) bool {
	return s.cluster.Level() >= feature.FileEdits || sectionOf(stored).applied.exists()
}

// prepare returns the inputs of the rule.
func (s *Service) prepare(stored *ring.Section) (*section, local) {
	sec := sectionOf(stored)
	l := s.local.Load().align(sec, s.opt.ClusterID())
	sec.adopt(l)
	return sec, l
}

// withEdits returns the stored users with this node's edits that are due. A cluster without users starts from the
// node's files. agreed is nil unless a poll was counted, which also permits a record.
func (s *Service) withEdits(stored *ring.Section, agreed map[string]bool) *section {
	sec, l := s.prepare(stored)
	applied := sec.applied
	sec.applied = record{}
	if sec.version == 0 {
		maps.Copy(sec.rules, l.files.rules)
		sec.remember(l.files, l.author)
	}
	if s.keepsRecord(stored) || agreed != nil {
		sec.applied = applied
		sec.apply(l, agreed)
	}
	return sec
}

func (s *Service) commitEdits(ctx context.Context, stored *ring.Section) error {
	sec, l := s.prepare(stored)
	if !s.reconciled {
		l.started, l.known = sec.version, min(l.known, sec.version) // a recovery can lower the version
		if sec.version > 0 && s.keepsRecord(stored) {
			l = l.settle(sec, s.onDisk()) // drops the edits that were undone while the node waited for a quorum
		}
	}
	_ = s.setLocal(l) // a full disk must not delay a revocation; Reconcile tries again, and reports the error
	var agreed map[string]bool
	edits := l.edits(sec)
	upgrading := sec.version > 0 && !s.keepsRecord(stored)
	if slices.ContainsFunc(edits, func(e edit) bool { return upgrading || e.inDoubt && s.keepsRecord(stored) }) {
		// Only upgraded nodes answer. An old member that is dead must not keep an operator locked out.
		if ballots := s.poll(ctx, sec.version); !upgrading || allRunningAnswered(ballots) {
			agreed = tally(edits, ballots)
		}
	}
	if sec.version == 0 && (len(l.files.rules) == 0 || s.cluster.Level() < feature.Users) {
		return nil
	}
	next := s.withEdits(stored, agreed)
	if maps.Equal(next.entries(), stored.Entries()) {
		return nil
	}
	if err := s.updateAgreed(ctx, agreed, func(*section) error { return nil }); err != nil {
		return err
	}
	s.logChanges(sec.rules, next.rules)
	return nil
}

func (s *Service) logChanges(old, now ruleSet) {
	changed := slices.DeleteFunc(userNames(now), func(name string) bool { return old[name] == now[name] })
	if deleted := without(userNames(old), userNames(now)); len(changed)+len(deleted) > 0 {
		s.opt.Log.Info("the cluster has applied this node's files", "changed", listNames(changed), "deleted", listNames(deleted))
	}
}

// onDisk returns the present content of the ACL file, or nil if that is unknown.
func (s *Service) onDisk() *files {
	if info, err := os.Stat(s.opt.ACLPath); err != nil || !info.Mode().IsRegular() {
		return nil // reading a pipe again could block
	}
	f, _ := s.readFiles() // ACL LOAD and the next start report an invalid file
	return f
}

// EditsPending reports whether the node has started with lines that the cluster has not applied.
func (s *Service) EditsPending() bool { return s.pending.Load() }

// difference says how the node's files differ from the cluster's record, or returns "".
func (s *Service) difference(sec *section, l local) string {
	var waiting []string
	for _, e := range l.edits(sec) {
		waiting = append(waiting, e.name)
	}
	outdated := slices.DeleteFunc(l.names(sec), func(name string) bool {
		return name == passwordLine || l.files.text(name) == sec.applied.lines[name].text
	})
	switch {
	case sec.version == 0 && len(l.files.rules) > 0:
		return "its users apply only on this node until all nodes are upgraded"
	case len(waiting) > 0 && !s.keepsRecord(s.cluster.Catalog.Snapshot().Users):
		return "the changes to " + listNames(waiting) + " apply when all running nodes are upgraded, or on ACL LOAD"
	case len(waiting) > 0:
		return "they may be stale, so the changes to " + listNames(waiting) +
			" apply on ACL LOAD, or when all members have started with them and one has them as an edit"
	case len(outdated) > 0:
		return "another node has changed " + listNames(outdated) + ": update this node's files, or apply them with ACL LOAD"
	case l.files.omitsUsers(l.read) && l.read.hasUsers():
		return "the node has started without its ACL file or config file, whose users remain"
	}
	return ""
}

func listNames(names []string) string {
	shown := slices.Clone(names[:min(len(names), maxLoggedNames)])
	if at := slices.Index(shown, passwordLine); at >= 0 {
		shown[at] = "requirepass"
	}
	if more := len(names) - len(shown); more > 0 {
		return fmt.Sprint(shown, " and ", more, " more")
	}
	return fmt.Sprint(shown)
}

// poll asks all members for their edits of a version of the users.
func (s *Service) poll(ctx context.Context, version uint64) (ballots []ballot) {
	for _, res := range rpc.AskAll[map[string]bool](ctx, s.cluster.RPC, topicEdits, version) {
		ballots = append(ballots, ballot{res.Err == nil, res.Down, res.Value})
	}
	return ballots
}

func (s *Service) handlePolls() {
	rpc.HandleTopic(s.cluster.RPC, topicEdits, func(_ context.Context, _ ring.NodeID, version uint64) (map[string]bool, error) {
		snap := s.cluster.Catalog.Snapshot()
		if !snap.Current || snap.Users.Version() != version {
			return nil, errOtherVersion
		}
		votes := map[string]bool{}
		sec, l := s.prepare(snap.Users)
		for _, e := range l.edits(sec) {
			votes[e.vote] = !e.restores
		}
		return votes, nil
	})
}
