package transfer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

// Databases is the number of databases of a cluster.
const Databases = 16

// MaxValueBytes is the most that RESTORE decodes, whatever the target's settings are.
const MaxValueBytes = 512 << 20

// maxArgumentBytes is the longest argument that nodes forward and replicate, whatever the target's settings are.
const maxArgumentBytes = 1<<30 - 1<<20

// Settings are those of the target's settings that affect an import.
type Settings struct {
	MaxPayload int64  // bytes of one argument
	Policy     string // maxmemory-policy of one node; the others' flags may differ
	ImportMode bool
	// CompressesValues is the setting value-compression.
	CompressesValues bool
	// CompactsMore means that an encoding threshold is above its default, so that collections may take less memory.
	CompactsMore bool
}

// defaultThresholds are the defaults of the settings that decide whether a hash, set or sorted set is compact.
var defaultThresholds = map[string]int64{
	"hash-max-listpack-entries": 512, "hash-max-listpack-value": 64, "zset-max-listpack-entries": 128, "zset-max-listpack-value": 64,
	"set-max-listpack-entries": 128, "set-max-listpack-value": 64, "set-max-intset-entries": 512,
}

// Settings reads the target's settings.
func (t *Target) Settings(ctx context.Context) (Settings, error) {
	s := Settings{MaxPayload: maxArgumentBytes}
	request := []string{"CONFIG", "GET", "maxmemory-policy", "import-mode", "value-compression", "proto-max-bulk-len", "client-query-buffer-limit"}
	reply, err := t.Do(ctx, append(request, slices.Sorted(maps.Keys(defaultThresholds))...)...)
	if err != nil {
		return s, fmt.Errorf("read the target's settings: %w", err)
	}
	for i := 0; i+1 < len(reply.Elems); i += 2 {
		switch name, value := reply.Elems[i].Str, reply.Elems[i+1].Str; name {
		case "maxmemory-policy":
			s.Policy = value
		case "import-mode":
			s.ImportMode = value == "yes"
		case "value-compression":
			s.CompressesValues = value == "yes"
		case "proto-max-bulk-len", "client-query-buffer-limit":
			if limit, err := strconv.ParseInt(value, 10, 64); err == nil {
				s.MaxPayload = min(s.MaxPayload, limit)
			}
		default:
			threshold, _ := strconv.ParseInt(value, 10, 64) // 0 is above no default
			s.CompactsMore = s.CompactsMore || threshold > defaultThresholds[name]
		}
	}
	return s, nil
}

// SetImportMode stops or resumes expiry and eviction on all nodes.
func (t *Target) SetImportMode(ctx context.Context, on bool) (err error) {
	value := "yes"
	if on {
		err = t.Write(ctx, 0, "CONFIG", "SET", "import-mode", value)
	} else {
		value = "no"
		_, err = t.Do(ctx, "CONFIG", "SET", "import-mode", value)
	}
	if err != nil {
		return fmt.Errorf("CONFIG SET import-mode %s: %w", value, err)
	}
	return nil
}

// Keys counts all keys in the databases that f selects.
func (t *Target) Keys(ctx context.Context, f Filter) (total int64, err error) {
	err = t.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		var requests [][]string
		for db := range Databases {
			if f.Database(db) {
				requests = append(requests, []string{"SELECT", strconv.Itoa(db)}, []string{"DBSIZE"})
			}
		}
		replies, err := c.Pipeline(ctx, requests...)
		total = 0
		for _, reply := range replies {
			if err := reply.Err(); err != nil {
				return err
			}
			total += reply.Int
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("count the target's keys: %w", err)
	}
	return total, nil
}

// Generation changes whenever a cluster loses the keys of whole slots, or may have lost their last writes.
type Generation struct {
	clusterID string // a node without its data directory founds a new cluster
	lastLoss  int64
	rollback  uint64
}

// LostSince reports whether slots have lost their keys between earlier and g. A cluster that restarts from its
// journals forgets older losses.
func (g Generation) LostSince(earlier Generation) bool {
	return g.clusterID != earlier.clusterID || g.lastLoss != earlier.lastLoss && g.lastLoss != 0
}

// RolledBackSince reports whether slots were restored, between earlier and g, from journals that may lack writes.
func (g Generation) RolledBackSince(earlier Generation) bool { return g.rollback > earlier.rollback }

// Generation waits until all slots are served, because only then is it known which of them have restarted empty.
func (t *Target) Generation(ctx context.Context) (g Generation, err error) {
	err = t.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		if _, err := c.Do(ctx, "DBSIZE"); err != nil {
			return err
		}
		status, err := c.Status(ctx)
		if err != nil {
			return err
		} else if status.LossPending {
			return errors.New("the leader's report is out of date")
		}
		info, err := endpoint.Info(ctx, c, "ringcache")
		g = Generation{info["cluster_id"], status.LastLoss, status.RollbackEpoch}
		return err
	})
	if err != nil {
		err = fmt.Errorf("check the target for lost slots: %w", err)
	}
	return g, err
}

// Flush deletes all keys in the databases that f names or, if it names none, all keys and functions.
func (t *Target) Flush(ctx context.Context, f Filter) error {
	for _, db := range f.Databases {
		if err := t.Write(ctx, db, "FLUSHDB"); err != nil {
			return err
		}
	}
	if len(f.Databases) > 0 {
		return nil
	}
	if err := t.Write(ctx, 0, "FLUSHALL"); err != nil {
		return err
	}
	return t.Write(ctx, 0, "FUNCTION", "FLUSH")
}

// CheckClientPort returns an error if the given address leads to a shard port, under whatever name. There, DBSIZE and
// SCAN would miss the keys of other nodes.
func (t *Target) CheckClientPort(ctx context.Context) error {
	return t.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		info, err := endpoint.Info(ctx, c, "ringcache")
		addr := t.nodes[0].addr
		announced := slices.ContainsFunc(t.status.Nodes, func(n client.NodeStatus) bool { return n.ShardAddr == addr })
		if announced || info["at_shard_port"] == "1" { // nodes older than 0.3.0 lack the field
			return Permanent(fmt.Errorf("%s is a shard port, which lists only one node's keys: give the client port with -a", addr))
		}
		return err
	})
}

// CheckDistinct returns an error if source is a node of the target, under whatever address.
func (t *Target) CheckDistinct(ctx context.Context, source endpoint.Endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := source.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	info, err := endpoint.Info(ctx, c, "default")
	if err != nil {
		return fmt.Errorf("source %s: %w", source, err)
	}
	if slices.ContainsFunc(t.status.Nodes, func(n client.NodeStatus) bool { return n.ID == info["node_id"] }) {
		return errors.New("the source and the target are the same cluster")
	}
	return nil
}
