package admin

import (
	"net/netip"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// RDBFiles is implemented by a [Node] that can write the whole cluster to an RDB file in its data directory. Only Slow
// rows may call its methods.
type RDBFiles interface {
	// UsesRDB reports whether the file exists, or the settings ask for it. Unlike RDBStatus, it looks at the disk.
	UsesRDB() bool
	// RDBStatus counts the unsaved changes of all nodes, or else of this one.
	RDBStatus(cluster bool) stats.RDBFile
	SaveRDB() error
	// StartRDB is SaveRDB in the background. It returns false if an earlier call of either has not ended.
	StartRDB() bool
	// PrepareShutdown does what the save rules ask of a SHUTDOWN.
	PrepareShutdown(noSave bool)
}

// rdbFileOf returns the node if SAVE and BGSAVE write its RDB file, and otherwise nil.
func rdbFileOf(c *command.Ctx) RDBFiles {
	if files, ok := c.Node.(RDBFiles); ok && files.UsesRDB() {
		return files
	}
	return nil
}

func rdbStatusOf(c *command.Ctx, cluster bool) stats.RDBFile {
	if files, ok := c.Node.(RDBFiles); ok {
		return files.RDBStatus(cluster)
	}
	return stats.RDBFile{}
}

// errProtected is worded as in Redis.
const errProtected = "ERR CONFIG SET failed (possibly related to argument 'dbfilename') - can't set protected config"

// changesProtected reports whether a CONFIG SET changes dbfilename, which only local clients may do, from elsewhere.
// The settings themselves enforce enable-protected-configs no.
func changesProtected(c *command.Ctx, pair [2]string) bool {
	is := func(name, value string) bool {
		now := nodeOf(c).ConfigGet([]string{name})
		return len(now) == 1 && now[0][1] == value
	}
	if !strings.EqualFold(pair[0], "dbfilename") || is("dbfilename", pair[1]) {
		return false
	}
	return is("enable-protected-configs", "local") && !isLocalClient(c)
}

func isLocalClient(c *command.Ctx) bool {
	if c.Conn == nil {
		return false
	}
	client := c.Conn.Info()
	addr, err := netip.ParseAddrPort(client.Addr)
	return strings.Contains(client.Flags, "U") || err == nil && addr.Addr().Unmap().IsLoopback()
}
