package follow

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// A source takes an import for a replica. The import acknowledges no write, which keeps it out of FAILOVER, WAIT and
// WAITAOF. This file covers what remains: the import disconnects when it is in the source's way, and warns beforehand.

var (
	errShutdown = errors.New("the source is shutting down")
	errFailover = errors.New("the source has paused writes for a FAILOVER, but has no replica that can take over: " +
		"send it FAILOVER ABORT")
	errFailoverAborted = errors.New("the source has no replica, and accepted a FAILOVER only because of the import: " +
		"cachectl has aborted that failover")
	errMinReplicas = errors.New("the source met its min-replicas-to-write only by counting the import as a replica: " +
		"repair its replicas, and import again")
)

// importPort marks an import among the replicas in a source's INFO.
const importPort = ",port=0,"

// replicas counts the entries of a source's INFO that are online.
func replicas(info map[string]string) (servers, imports int) {
	for i := 0; ; i++ {
		switch entry, ok := info["slave"+strconv.Itoa(i)]; {
		case !ok:
			return servers, imports
		case !strings.Contains(entry, ",state=online"):
		case strings.Contains(entry, importPort):
			imports++
		default:
			servers++
		}
	}
}

// goodReplicas returns the number that a primary compares with min-replicas-to-write, if that setting is in effect.
func goodReplicas(info map[string]string) (good int, required bool) {
	good, err := strconv.Atoi(info["min_slaves_good_slaves"])
	return good, err == nil && info["role"] == "master"
}

// harm returns why the import must leave a source that has this INFO and this min-replicas-to-write, or nil.
func harm(info map[string]string, minReplicas int) error {
	servers, imports := replicas(info)
	good, required := goodReplicas(info)
	switch {
	case info["shutdown_in_milliseconds"] != "": // it has paused writes, and waits for all acknowledgements
		return errShutdown
	case info["master_failover_state"] == "waiting-for-sync" && servers == 0:
		return errFailover
	case required && good >= minReplicas && good-imports < minReplicas:
		return errMinReplicas
	}
	return nil
}

// avoidHarm returns the error of harm. Without the import, a source that has had no replica would have refused a
// FAILOVER. Disconnecting does not end its pause of writes, so avoidHarm aborts that failover, if the user may.
func (sh *shard) avoidHarm(ctx context.Context, c *client.Conn, info map[string]string) error {
	sh.noteReplicas(info)
	err := harm(info, sh.minReplicas(ctx, c, info))
	if errors.Is(err, errFailover) && !sh.hadReplica.Load() {
		if _, refusal := c.Do(ctx, "FAILOVER", "ABORT"); refusal == nil {
			return errFailoverAborted
		}
	}
	return err
}

// noteReplicas sets hadReplica if a source's INFO lists a real replica, even one that is not online.
func (sh *shard) noteReplicas(info map[string]string) {
	for name, entry := range info {
		if strings.HasPrefix(name, "slave") && strings.Contains(entry, ",port=") && !strings.Contains(entry, importPort) {
			sh.hadReplica.Store(true)
		}
	}
}

// minReplicas returns the source's min-replicas-to-write, or 1 if the user may not read it.
func (sh *shard) minReplicas(ctx context.Context, c *client.Conn, info map[string]string) int {
	if _, required := goodReplicas(info); !required || !sh.readsConfig {
		return 1
	}
	n, _ := strconv.Atoi(pairValue(ctx, c, "CONFIG", "GET", "min-slaves-to-write").Str)
	return max(n, 1)
}

// pairValue returns the second element of a reply, or the zero value if the command fails.
func pairValue(ctx context.Context, c *client.Conn, args ...string) client.Value {
	if reply, err := c.Do(ctx, args...); err == nil && len(reply.Elems) == 2 {
		return reply.Elems[1]
	}
	return client.Value{}
}

// inspect finds out how the import can affect the source, as far as the user's permissions allow.
func (sh *shard) inspect(ctx context.Context, c *client.Conn, info map[string]string, follow bool) {
	warnIf := func(condition bool, text string) {
		if condition {
			sh.warnings = append(sh.warnings, "the source "+sh.Addr+" "+text)
		}
	}
	primary := info["role"] == "master" && sh.Slots == nil
	warnIf(primary && pairValue(ctx, c, "PUBSUB", "NUMSUB", "__sentinel__:hello").Int > 0,
		"has Sentinels, which may list cachectl as a replica at port 0 that is down: they never promote it, "+
			"and SENTINEL RESET removes it after the import")
	if !follow {
		return
	}
	limits := pairValue(ctx, c, "CONFIG", "GET", "client-output-buffer-limit").Str
	sh.readsConfig = limits != ""
	warnIf(strings.Contains(strings.ReplaceAll(limits, "slave", "replica"), "replica 0 0 "),
		"has no client-output-buffer-limit for replicas, so its memory grows while cachectl is paused or its spool is full")
	sh.noteReplicas(info)
	servers, _ := replicas(info)
	warnIf(primary && servers == 0 && info["master_failover_state"] != "",
		"has no replica, but accepts FAILOVER during the import, and then pauses writes until FAILOVER ABORT, "+
			"which cachectl sends if its user may")
	_, required := goodReplicas(info)
	warnIf(required && sh.readsConfig,
		"counts cachectl toward min-replicas-to-write, so the import stops if too few other replicas remain")
	warnIf(required && !sh.readsConfig,
		"counts cachectl toward min-replicas-to-write; without CONFIG GET, the import stops only if no other replica remains")
}

// Warnings says how the session can affect its source.
func (s *Session) Warnings() (warnings []string) {
	for _, sh := range s.shards {
		warnings = append(warnings, sh.warnings...)
	}
	return warnings
}
