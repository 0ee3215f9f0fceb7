package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Do sends any other command, its name first, and returns the reply as RESP3 has it. An error reply is returned as a
// *ServerError. Replies are not kept in this process.
//
// Common commands that only read are sent again when a node fails. Any other command is done once at most: if its node
// fails after it was sent, the error wraps [ErrUnsure]. Commands that block, or that change the state of a connection,
// are refused. They need a connection of their own, from [Dial].
//
// A later Get sees what the command has written to the keys among its arguments.
func (c *Cache) Do(ctx context.Context, args ...string) (Value, error) {
	if len(args) == 0 {
		return Value{}, errors.New("client: a request without a command")
	}
	name := strings.ToUpper(args[0])
	if needsOwnConn(name, args[1:]) {
		return Value{}, fmt.Errorf("client: %s needs a connection of its own: use Dial", name)
	}
	if err := c.usable(ctx); err != nil {
		return Value{}, err
	}
	writes := !readCommands[name]
	// The line may still read the arguments after a context has ended, when the caller has them back.
	k, err := c.other.send(ctx, &request{name: "do", commands: [][]string{slices.Clone(args)}, writes: writes, onlyOnce: writes})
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
			i += 2 // the names of group and consumer may be any words
		}
	}
	return false
}

// connCommands block, or change the state of their connection.
var connCommands = wordSet(`
	ASKING AUTH BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP BZPOPMAX BZPOPMIN CLIENT DISCARD EXEC HELLO MONITOR MULTI
	PSUBSCRIBE PSYNC PUNSUBSCRIBE QUIT READONLY READWRITE REPLCONF RESET SELECT SHUTDOWN SSUBSCRIBE SUBSCRIBE
	SUNSUBSCRIBE SYNC UNSUBSCRIBE UNWATCH WAIT WAITAOF WATCH`)

// readCommands change nothing, and so may be sent again.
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
