package follow

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/propagated"
	"github.com/ringcache/ringcache/internal/transfer/psync"
)

var (
	errUnsupported = errors.New("ringcache has no such write command")
	errShardFlush  = errors.New("it affects one shard of the source, but would affect all keys of the target")
	errMergeFlush  = errors.New("with --merge or --db, it would also affect the target's own data")
	errScript      = errors.New("the source replicates scripts instead of their effects, " +
		"as Redis 4 and older do unless a script calls redis.replicate_commands()")
)

// translator turns what a source sends its replicas into what a client may send the target.
type translator struct {
	commands commandTable // the target's
	filter   commandFilter
	merge    bool
	shard    endpoint.Shard
	sharded  bool // the source has other shards
}

// translate adds the equivalent of c to b.
func (t *translator) translate(ctx context.Context, b *batch, c psync.Command) (err error) {
	var selected []psync.Command
	switch c.Args[0] {
	case "PUBLISH", "SPUBLISH", "SCRIPT": // they change no data
		return nil
	case "EVAL", "EVALSHA":
		err = errScript
	case "FUNCTION": // belongs to no database
		selected = []psync.Command{c}
	case "DEL", "UNLINK", "HDEL": // how an orphaned key or its field expires; the target has the real key
		if len(c.Args) > 1 && !t.shard.Serves([]byte(c.Args[1])) {
			break
		}
		fallthrough
	default:
		selected, err = t.filter.apply(ctx, c)
	}
	for i := 0; err == nil && i < len(selected); i++ {
		selected[i].Args, err = t.rewrite(selected[i].Args)
	}
	if err != nil {
		return fmt.Errorf("cannot apply %s in database %d: %w", describe(c.Args), c.DB, err)
	}
	if len(selected) == 0 {
		b.filtered++
	} else if costly(c.Args[0], t.commands.lookup(c.Args)) {
		b.costly++
	}
	b.commands = append(b.commands, selected...)
	return nil
}

func (t *translator) rewrite(args []string) ([]string, error) {
	switch args[0] {
	case "FLUSHALL", "FLUSHDB", "SWAPDB":
		if t.sharded {
			return nil, errShardFlush
		}
		if t.merge {
			return nil, errMergeFlush
		}
	case "CLUSTER", "TRIMSLOTS": // atomic slot migration
		return nil, endpoint.ErrTopology
	case "RESTORE-ASKING": // the old shard's DEL of the key could arrive after it
		if t.sharded {
			return nil, endpoint.ErrTopology
		}
		args[0] = "RESTORE"
		fallthrough
	case "RESTORE": // also how Redis 8.10 replicates HIMPORT SET
		if err := convertPayload(args); err != nil {
			return nil, err
		}
	case "FUNCTION":
		return t.rewriteFunction(args)
	case "PFCOUNT": // a read, but it caches its result in the value
		return args, nil
	}
	// This also keeps a source from running CONFIG, ACL and the like with the importer's permissions.
	if !t.commands.lookup(args).write {
		return nil, errUnsupported
	}
	return propagated.ForClient(args)
}

// rewriteFunction makes a change of functions idempotent. Each primary of a Redis Cluster has its own libraries, so
// users send each change to all of them. However these equal sequences interleave, a library's last change comes last.
func (t *translator) rewriteFunction(args []string) ([]string, error) {
	switch sub := word(args, 1); {
	case sub == "FLUSH" || sub == "RESTORE" && word(args, 3) == "FLUSH":
		if t.merge || len(t.filter.Databases) > 0 {
			return nil, errMergeFlush
		}
		return args, nil
	case sub == "DELETE":
		return args, nil
	case sub == "LOAD":
		return []string{"FUNCTION", sub, "REPLACE", args[len(args)-1]}, nil
	case sub == "RESTORE" && len(args) > 2:
		return []string{"FUNCTION", sub, args[2], "REPLACE"}, nil
	}
	return nil, errUnsupported
}
