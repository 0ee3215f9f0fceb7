package node

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/ringcache/ringcache/internal/transfer/backup"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/dumpfile"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

var _ admin.RDBFiles = (*node)(nil)

func (s *Server) newSaver() *dumpfile.Saver {
	config := s.opt.RDBConfig
	if config == nil {
		config = func() dumpfile.Config { return dumpfile.Config{Dir: os.TempDir()} }
	}
	var disk dumpfile.Journal
	if s.opt.Persistence != nil {
		disk = s.opt.Persistence
	}
	return dumpfile.New(dumpfile.Options{
		Config: config, Addr: InProcessAddr, Login: s.InProcess(), Changes: s.changes, Serving: s.servesAll,
		Memory: s.opt.Keyspace.PlainKeyBytes, Journal: disk,
		Space:      func(dir string) (free, total int64) { return journal.Dir(dir).Space() },
		FreeMemory: s.ledger.Free, AloneWithJournal: func() bool { return s.alone() && (*node)(s).AppendOnly() },
		Logger: s.log, Context: s.ctx, Go: s.wg.Go,
	})
}

// changes counts the changes to keys, on this node or on all that respond.
func (s *Server) changes(cluster bool) uint64 {
	switch n := (*node)(s); {
	case !cluster || s.alone():
		return s.opt.Keyspace.Stats().Changes
	case n.AppendOnly():
		return n.Scope(false).Persistence().Changes
	default: // only this query reaches other nodes without a journal
		return n.Scope(false).Stats().Persistence.Changes
	}
}

func (s *Server) alone() bool { return len(s.opt.Cluster.Map().Nodes) < 2 }

func (s *Server) servesAll() bool {
	return s.leased() && !s.loading() && s.opt.Cluster.View().Waiting.Slots == 0
}

// WatchRDB starts to keep an existing RDB file current, by the save rules. Until then only commands replace the file.
// mayBeStale says that the file may lack writes from before this start.
func (s *Server) WatchRDB(mayBeStale bool) { s.saver.Watch(mayBeStale) }

var errStillLoading = errors.New("the keys are still loading")

// WriteRDB writes the RDB file as SAVE does, and blocks until it is on disk.
func (s *Server) WriteRDB() error {
	if s.loading() {
		return errStillLoading
	}
	return s.saver.Save()
}

// FinishRDB ends the work on the RDB file at a graceful shutdown. It must follow CloseClients, so that a last file has
// every acknowledged write.
func (s *Server) FinishRDB(ctx context.Context) { s.saver.Finish(ctx, s.alone()) }

// streamRDB implements session.Shared.StreamRDB.
func (s *Server) streamRDB(ctx context.Context, functionsOnly bool, send func(size int64, file io.WriterTo) error) error {
	return s.saver.Stream(ctx, functionsOnly, func(b *backup.Backup) error { return send(b.Size(), b) })
}

func (n *node) UsesRDB() bool                        { return n.saver.InUse() }
func (n *node) RDBStatus(cluster bool) stats.RDBFile { return n.saver.Status(cluster) }
func (n *node) SaveRDB() error                       { return n.saver.Save() }
func (n *node) StartRDB() bool                       { return !errors.Is(n.saver.Start(), dumpfile.ErrBusy) }

// PrepareShutdown implements admin.RDBFiles. The client's connection closes before FinishRDB, and a script may copy the
// file at once.
func (n *node) PrepareShutdown(noSave bool) {
	n.saver.SkipFinalSave(noSave)
	if maySave := !noSave && n.srv().alone() && n.srv().servesAll(); maySave && n.saver.Outdated() {
		_ = n.saver.Save() // the log has the error, and the journal the keys
	}
}
