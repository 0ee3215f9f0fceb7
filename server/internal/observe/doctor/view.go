package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// name identifies both the view and its RPC topic.
const name = "doctor"

// View is the response of the "doctor" view.
type View struct {
	Findings []Finding         `json:"findings"`
	Missing  []rpc.MissingNode `json:"missing"`
}

// Source gives access to the local node.
type Source struct {
	Node          admin.Node
	Root          fs.FS // the system's root directory
	OpenFiles     int64
	GracePeriod   time.Duration
	Capacity      func() resources.Capacity
	WantedClients func() int
	Choices       func() Choices
	JournalsAside func() (paths []string, bytes int64)
	RedisFiles    []string // see [Node]; those that are gone are left out
	RDBPath       string   // the one of RedisFiles, if any, that a save replaces
}

// Register installs the "doctor" view and its RPC handler.
func Register(reg *rpc.Registry, self Source) {
	rpc.HandleTopic(reg, name, func(context.Context, ring.NodeID, struct{}) (Node, error) {
		st := self.Node.Stats()
		mode, _ := fs.ReadFile(self.Root, "proc/sys/vm/overcommit_memory") // the file exists only on Linux
		aside, asideBytes := self.JournalsAside()
		var rdb stats.RDBFile
		if files, ok := self.Node.(admin.RDBFiles); ok {
			rdb = files.RDBStatus(false)
		}
		return Node{
			Capacity: self.Capacity(), Version: st.Version, OpenFiles: self.OpenFiles, WantedClients: self.WantedClients(), TLS: st.TLS,
			Overcommit: strings.TrimSpace(string(mode)), MemoryUsed: st.MemoryUsed, MemorySaved: st.Memory.Saved, Policy: st.EvictionPolicy, Rejected: st.RejectedConnections,
			JournalDamage: st.Persistence.Loading.Damage, JournalsAside: aside[max(0, len(aside)-maxAside):], AsideBytes: asideBytes, RDB: rdb,
			Choices: new(self.Choices()), GracePeriod: self.GracePeriod, JournalCompressed: st.Persistence.Compressed,
			RedisFiles: slices.DeleteFunc(slices.Clone(self.RedisFiles), func(path string) bool {
				_, err := fs.Stat(self.Root, strings.TrimPrefix(path, "/"))
				return err != nil || path == self.RDBPath && rdb.Saves > 0
			}),
		}, nil
	})
	rpc.HandleView(reg, name, func(ctx context.Context, _ struct{}) (View, error) {
		results, topology := rpc.AskAll[Node](ctx, reg, name, struct{}{}), self.Node.Topology()
		f := &Facts{Now: time.Now(), Slots: topology.Slots}
		if err := json.Unmarshal(self.Node.StatusJSON(), &f.Status); err != nil {
			return View{}, fmt.Errorf("reading the status: %w", err)
		}
		for i := range topology.Nodes {
			f.Zones = append(f.Zones, topology.Nodes[i].Zone)
		}
		for i := range results {
			switch a := &results[i]; {
			case a.Err == nil:
				a.Value.Addr = a.Addr
				f.Nodes = append(f.Nodes, a.Value)
			case errors.Is(a.Err, rpc.ErrOlderVersion):
				f.Older = append(f.Older, a.Addr)
			default:
				f.Silent = append(f.Silent, a.Addr)
			}
		}
		return View{Findings: Examine(f), Missing: rpc.Missing(results)}, nil
	})
}
