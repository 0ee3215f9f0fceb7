package users

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

const (
	topicFile      = "acl-file" // asks for the digest of a node's ACL file
	reconcileEvery = time.Second
	maxDigests     = 256 // most ACL files that the cluster remembers
)

// load replaces the users with those of file. The default user stays unless the file has one: Redis resets it, which
// opens the server to everybody.
func (sec *section) load(file *aclFile) {
	maps.DeleteFunc(sec.rules, func(name, _ string) bool { return name != acl.DefaultName })
	maps.Copy(sec.rules, file.rules)
	sec.remember(file)
}

// remember keeps a restart with file from undoing later changes.
func (sec *section) remember(file *aclFile) {
	if len(file.rules) == 0 {
		return // such a file is never applied at startup
	}
	sec.files = append(slices.DeleteFunc(sec.files, func(d string) bool { return d == file.digest }), file.digest)
	if len(sec.files) > maxDigests {
		sec.files = slices.Delete(sec.files, 1, 2) // the first is the one that other nodes most likely still have
	}
}

func (s *Service) handleFileQueries() {
	rpc.HandleTopic(s.cluster.RPC, topicFile, func(context.Context, ring.NodeID, struct{}) (string, error) {
		return s.file.Load().digest, nil
	})
}

// Run applies the node's ACL file when that is due, and retries a failed write of the state file, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	ticks, tick := clock.NewTicker(reconcileEvery)
	defer tick.Stop()
	for logged := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		_ = s.save() // confirm has logged the first failure
		if why := s.Reconcile(ctx); why != "" && why != logged && ctx.Err() == nil {
			s.opt.Log.Warn("the users in this node's files are not the cluster's yet", "reason", why)
			logged = why
		}
	}
}

// Reconcile applies the ACL file if the cluster has never had users, or if all nodes have the same new file. It
// returns the reason if a new file must wait.
func (s *Service) Reconcile(ctx context.Context) (waiting string) {
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	file, snap := s.file.Load(), s.cluster.Catalog.Snapshot()
	if len(file.rules) == 0 || !snap.Current {
		return ""
	}
	seen := sectionOf(snap.Users).files
	at := slices.Index(seen, file.digest)
	edit := func(*section) error { return nil } // update itself fills an empty catalogue
	switch {
	case snap.Users.Version() == 0 && !s.cluster.Upgraded():
		return "they apply only on this node until all nodes are upgraded"
	case snap.Users.Version() == 0:
	case at == 0, at > 0 && at < len(seen)-1:
		return ""
	case s.cluster.Leads() && s.allHave(ctx, file):
		edit = func(sec *section) error {
			if slices.Equal(sec.files, seen) { // otherwise an ACL LOAD or SAVE has come in between
				if at < 0 {
					sec.load(file)
				}
				sec.files = []string{file.digest} // so that a rollback to an earlier file counts as new
			}
			return nil
		}
	case at < 0:
		return "they apply when all nodes have started with the same ones, or on ACL LOAD"
	default:
		return ""
	}
	if err := s.update(ctx, edit); err != nil {
		return err.Error()
	}
	if at < 0 && slices.Contains(sectionOf(s.cluster.Catalog.Snapshot().Users).files, file.digest) {
		s.opt.Log.Info("the cluster has loaded the users in this node's files", "users", len(file.rules))
	}
	return ""
}

// allHave reports whether all nodes that are up have file, and are a majority. Waiting for a lost node would leave no
// way in for an operator who is locked out, and so cannot remove that node.
func (s *Service) allHave(ctx context.Context, file *aclFile) bool {
	all, same := rpc.AskAll[string](ctx, s.cluster.RPC, topicFile, struct{}{}), 0
	for _, res := range all {
		if res.Err == nil && res.Value == file.digest {
			same++
		} else if !res.Down {
			return false
		}
	}
	return 2*same > len(all)
}
