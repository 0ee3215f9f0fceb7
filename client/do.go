package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Do sends an arbitrary command and returns its RESP3 reply, uncached. An error reply becomes a *ServerError.
//
// Common read commands are retried after a node failure. Others run at most once: if the node fails after the send, the
// error wraps [ErrUnsure]. Commands that block or change connection state are rejected; use [Dial] for them. A later
// Get sees the command's writes to any key among its arguments.
func (c *Cache) Do(ctx context.Context, args ...string) (Value, error) {
	if len(args) == 0 {
		return Value{}, errors.New("empty command")
	}
	name := strings.ToUpper(args[0])
	if needsOwnConn(name, args[1:]) {
		return Value{}, fmt.Errorf("%s needs a dedicated connection: use Dial", name)
	}
	if err := c.usable(ctx); err != nil {
		return Value{}, err
	}
	writes := !readCommands[name]
	// Clone args: the writer goroutine may still read them after ctx ends and Do returns.
	k, err := c.doConn.send(ctx, &request{name: "do", commands: [][]string{slices.Clone(args)}, writes: writes, atMostOnce: writes})
	switch {
	case name == "FLUSHALL" || name == "FLUSHDB" || name == "SWAPDB":
		c.local.dropAll()
	case writes:
		c.local.drop(args[1:]...)
	}
	if err != nil {
		return Value{}, err
	}
	return k.replies[0], nil
}

func needsOwnConn(name string, args []string) bool {
	if name != "XREAD" && name != "XREADGROUP" {
		return connCommands[name]
	}
	for i := 0; i < len(args); i++ {
		switch strings.ToUpper(args[i]) {
		case "BLOCK":
			return true
		case "STREAMS":
			return false
		case "GROUP":
			i += 2 // skip the group and consumer names
		}
	}
	return false
}

// connCommands block, or change the state of their connection.
var connCommands = wordSet(`
	ASKING AUTH BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN CLIENT DISCARD EXEC HELLO MONITOR MULTI
	PSUBSCRIBE PSYNC PUNSUBSCRIBE QUIT READONLY READWRITE REPLCONF RESET SELECT SHUTDOWN SSUBSCRIBE SUBSCRIBE
	SUNSUBSCRIBE SYNC UNSUBSCRIBE UNWATCH WAIT WAITAOF WATCH`)

// readCommands are read-only, and so safe to retry.
var readCommands = wordSet(`
	BITCOUNT BITFIELD_RO BITPOS DBSIZE DUMP ECHO EVAL_RO EVALSHA_RO EXISTS EXPIRETIME FCALL_RO GEODIST GEOHASH GEOPOS
	GEORADIUS_RO GEORADIUSBYMEMBER_RO GEOSEARCH GET GETBIT GETRANGE HEXISTS HEXPIRETIME HGET HGETALL HKEYS HLEN HMGET
	HPEXPIRETIME HPTTL HRANDFIELD HSCAN HSTRLEN HTTL HVALS INFO KEYS LCS LINDEX LLEN LPOS LRANGE MGET OBJECT PEXPIRETIME
	PFCOUNT PING PTTL PUBSUB RANDOMKEY SCAN SCARD SDIFF SINTER SINTERCARD SISMEMBER SMEMBERS SMISMEMBER SORT_RO
	SRANDMEMBER SSCAN STRLEN SUBSTR SUNION TIME TOUCH TTL TYPE XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT
	ZDIFF ZINTER ZINTERCARD ZLEXCOUNT ZMSCORE ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK ZREVRANGE
	ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION`)

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}
