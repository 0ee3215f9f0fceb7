package clustertest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// scalingGroup is a set of requests of TestScaling that need the same data.
//
// Data and requests are templates. A semicolon separates commands, single quotes enclose an argument with spaces, and
// what stands between [ and ] is repeated n times. These variables are replaced:
//
//	$n  n
//	$m  n + 1
//	$i  the number of the repetition, from 1
//	$e  an element: the same numbers in a scattered order
//	$k  one of n keys
//	$K  a single key
//	$D  a single key that the data does not use
//	$S  the SHA-1 of the script in scalingSetup
type scalingGroup struct {
	data    string
	shapes  []scalingShape
	keeps   []string // requests after which the data can be used again
	changes []string // requests that need fresh data each time
}

// scalingShape says what the keys and elements of a request are like.
type scalingShape struct {
	name     string
	tagged   bool // all keys have one hash tag
	missing  bool // the data is not loaded
	repeated bool // $k and $e take only a few values
	multi    bool // the request is wrapped in MULTI and EXEC
}

var (
	keyShapes = []scalingShape{
		{name: "spread"},
		{name: "spread-multi", multi: true},
		{name: "spread-missing", missing: true},
		{name: "tagged", tagged: true},
		{name: "tagged-multi", tagged: true, multi: true},
		{name: "tagged-missing", tagged: true, missing: true},
		{name: "repeated", repeated: true},
	}
	// fewKeyShapes keep the run short. Commands on keys of several nodes are transactions with or without MULTI.
	fewKeyShapes = []scalingShape{
		{name: "spread"},
		{name: "tagged", tagged: true},
		{name: "tagged-multi", tagged: true, multi: true},
		{name: "tagged-missing", tagged: true, missing: true},
		{name: "repeated", repeated: true},
	}
	elementShapes = []scalingShape{
		{name: "existing"},
		{name: "multi", multi: true},
		{name: "missing", missing: true},
		{name: "repeated", repeated: true},
	}
	placeShapes = []scalingShape{{name: "spread"}, {name: "tagged", tagged: true}}
	nameShapes  = []scalingShape{{name: "distinct"}, {name: "repeated", repeated: true}}
	singleShape = []scalingShape{{name: "options"}}
)

// scalingSetup loads the scripts and functions that requests call by name.
const scalingSetup = "SCRIPT LOAD 'return #KEYS' ; FUNCTION LOAD '#!lua name=scaling\n" +
	`redis.register_function{function_name="count", callback=function(keys) return #keys end, flags={"no-writes"}}'`

var scalingGroups = []scalingGroup{
	{
		data: "MSET [ $k v ]", shapes: keyShapes,
		keeps: []string{
			"MGET [ $k ]", "EXISTS [ $k ]", "TOUCH [ $k ]", "BITOP OR $D [ $k ]", "WATCH [ $k ] ; MULTI ; GET $K ; EXEC",
			"[ WATCH $k ; ] UNWATCH", "MULTI ; [ GET $k ; ] EXEC",
			"EVAL 'return #KEYS' $n [ $k ]", "EVAL_RO 'return #KEYS' $n [ $k ]",
			"EVALSHA $S $n [ $k ]", "EVALSHA_RO $S $n [ $k ]", "FCALL count $n [ $k ]", "FCALL_RO count $n [ $k ]",
		},
		changes: []string{
			"MSETEX $n [ $k w ] EX 1000", "MSETEX $n [ $k w ] XX KEEPTTL", "BITOP ONE $D [ $k ]", "BITOP DIFF $D [ $k ]",
			"MSET [ $k w ]", "MSETNX [ $k w ]", "DEL [ $k ]", "UNLINK [ $k ]", "MULTI ; [ SET $k w ; ] EXEC",
			"CLIENT TRACKING ON ; MGET [ $k ] ; MSET [ $k w ]",
		},
	},
	{ // each call is a round trip to the key's primary, so this takes seconds
		shapes:  placeShapes,
		changes: []string{`EVAL 'for _, k in ipairs(KEYS) do redis.call("INCR", k) end' $n [ $k ]`},
	},
	{data: "JSON.MSET [ $k . {} ]", shapes: fewKeyShapes, keeps: []string{"JSON.MGET [ $k ] .", "JSON.MSET [ $k .a $i ]"}},
	{
		data: "JSON.SET $K . []", shapes: singleShape, keeps: []string{"JSON.GET $K [ . ]"},
		changes: []string{"JSON.ARRAPPEND $K . [ $e ]", "JSON.ARRINSERT $K . 0 [ $e ]"},
	},
	{
		data: "BF.RESERVE $K 0.01 $n", shapes: nameShapes, keeps: []string{"BF.MEXISTS $K [ $e ]"},
		changes: []string{"BF.MADD $K [ $e ]", "BF.INSERT $K ITEMS [ $e ]"},
	},
	{data: "[ PFADD $k $e ; ]", shapes: keyShapes, keeps: []string{"PFCOUNT [ $k ]", "PFMERGE $D [ $k ]"}},
	{
		data: "[ RPUSH $k a b ; ]", shapes: fewKeyShapes,
		keeps: []string{"LMPOP $n [ $k ] LEFT", "BLMPOP 0.001 $n [ $k ] LEFT", "BLPOP [ $k ] 0.001", "BRPOP [ $k ] 0.001"},
	},
	{
		data: "[ SADD $k all $e ; ] SADD $K [ x$e ]", shapes: fewKeyShapes,
		keeps: []string{
			"SUNION [ $k ]", "SINTER [ $k ]", "SDIFF $K [ $k ]", "SINTERCARD $n [ $k ]",
			"SUNIONSTORE $D [ $k ]", "SINTERSTORE $D [ $k ]", "SDIFFSTORE $D $K [ $k ]",
		},
	},
	{
		data: "[ ZADD $k 0 all $e $e ; ] ZADD $K [ 0 x$e ]", shapes: fewKeyShapes,
		keeps: []string{
			"ZUNION $n [ $k ] WEIGHTS [ 2 ]", "ZINTER $n [ $k ]", "ZDIFF $m $K [ $k ]", "ZINTERCARD $n [ $k ]",
			"ZUNIONSTORE $D $n [ $k ]", "ZINTERSTORE $D $n [ $k ]", "ZDIFFSTORE $D $m $K [ $k ]",
			"ZMPOP $n [ $k ] MAX", "BZMPOP 0.001 $n [ $k ] MAX", "BZPOPMAX [ $k ] 0.001", "BZPOPMIN [ $k ] 0.001",
		},
	},
	{
		data: "[ XADD $k * f v ; ]", shapes: fewKeyShapes,
		keeps: []string{"XREAD STREAMS [ $k ] [ 0 ]", "XREAD BLOCK 1 STREAMS [ $k ] [ $ ]"},
	},
	{
		data: "[ XGROUP CREATE $k g 0 MKSTREAM ; XADD $k * f v ; ]", shapes: placeShapes,
		changes: []string{"XREADGROUP GROUP g c STREAMS [ $k ] [ > ]", "XREADGROUP GROUP g c CLAIM 1000000 STREAMS [ $k ] [ > ]"},
	},
	{
		data: "HSET $K [ f$e v ]", shapes: elementShapes,
		keeps: []string{"HMGET $K [ f$e ]"},
		changes: []string{
			"HSET $K [ f$e w ]", "HMSET $K [ f$e w ]", "HDEL $K [ f$e ]", "HGETDEL $K FIELDS $n [ f$e ]",
			"HSETEX $K EX 1000 FIELDS $n [ f$e w ]", "HGETEX $K EX 1000 FIELDS $n [ f$e ]",
			"HEXPIRE $K 1000 FIELDS $n [ f$e ]", "HPEXPIRE $K 0 FIELDS $n [ f$e ]",
		},
	},
	{
		data: "HSETEX $K EX 1000 FIELDS $n [ f$e v ]", shapes: elementShapes,
		keeps: []string{
			"HTTL $K FIELDS $n [ f$e ]", "HPTTL $K FIELDS $n [ f$e ]", "HEXPIRETIME $K FIELDS $n [ f$e ]",
			"HPEXPIRETIME $K FIELDS $n [ f$e ]",
		},
		changes: []string{
			"HPERSIST $K FIELDS $n [ f$e ]", "HEXPIREAT $K 9000000000 FIELDS $n [ f$e ]",
			"HPEXPIREAT $K 9000000000000 FIELDS $n [ f$e ]",
		},
	},
	{
		data: "RPUSH $K [ $e ]", shapes: elementShapes,
		changes: []string{"LPUSH $K [ $e ]", "RPUSH $K [ $e ]", "LPUSHX $K [ $e ]", "RPUSHX $K [ $e ]"},
	},
	{
		data: "SADD $K [ $e ]", shapes: elementShapes,
		keeps: []string{"SMISMEMBER $K [ $e ]"}, changes: []string{"SADD $K [ -$e ]", "SREM $K [ $e ]"},
	},
	{
		data: "GEOADD $K [ 13.$e 52.$e m$e ]", shapes: elementShapes,
		keeps:   []string{"ZMSCORE $K [ m$e ]", "GEOPOS $K [ m$e ]", "GEOHASH $K [ m$e ]"},
		changes: []string{"ZADD $K [ $e m$e ]", "ZADD $K [ 0 m$e ]", "ZREM $K [ m$e ]", "GEOADD $K [ 14.$e 53.$e m$e ]"},
	},
	{
		data: "XGROUP CREATE $K g 0 MKSTREAM ; [ XADD $K $i f v ; ] XREADGROUP GROUP g c STREAMS $K >", shapes: elementShapes,
		changes: []string{
			"XACK $K g [ $e ]", "XDEL $K [ $e ]", "XCLAIM $K g other 0 [ $e ]",
			"XACKDEL $K g ACKED IDS $n [ $e ]", "XDELEX $K DELREF IDS $n [ $e ]", "XNACK $K g FAIL IDS $n [ $e ]",
		},
	},
	{
		data: "SETBIT $K 0 1", shapes: elementShapes,
		keeps:   []string{"BITFIELD_RO $K [ GET u8 #$e ]", "EVAL 'return #ARGV' 1 $K [ $e ]"},
		changes: []string{"BITFIELD $K [ INCRBY u8 #$e 1 ]", "PFADD $D [ $e ]", "XADD $D * [ f$e v ]"},
	},
	{
		shapes: nameShapes,
		keeps: []string{
			"SUBSCRIBE [ $k ] ; UNSUBSCRIBE [ $k ]", "SUBSCRIBE [ $k ] ; PUBSUB NUMSUB [ $k ] ; UNSUBSCRIBE",
			"PSUBSCRIBE [ $k* ] ; PUNSUBSCRIBE [ $k* ]",
			"SSUBSCRIBE [ $k ] ; PUBSUB SHARDNUMSUB [ $k ] ; SUNSUBSCRIBE [ $k ]",
			"MULTI ; SUBSCRIBE [ $k ] ; EXEC", "MULTI ; [ PUBLISH $k m ; ] EXEC",
			"CLIENT TRACKING ON BCAST [ PREFIX $k: ]", "MIGRATE 127.0.0.1 0 '' 0 1000 KEYS [ $k ]",
			"COMMAND GETKEYS MSET [ $k v ]", "COMMAND GETKEYSANDFLAGS MSET [ $k v ]", "ACL DRYRUN default MSET [ $k v ]",
		},
	},
	{
		data: "DEL l x ; SET s v ; RPUSH l 1 ; SADD set 1 ; HSET h f v ; GEOADD z 13 52 m ; " +
			"XADD x 1 f v ; XGROUP CREATE x g 0",
		shapes: singleShape,
		keeps: []string{
			"LOLWUT [ x ]", "CLIENT LIST ID [ $e ]", "CLIENT KILL [ ID $e ]", "HELLO 3 [ SETNAME c$e ]", "SCRIPT EXISTS [ $e ]",
			"CLIENT CAPA [ c$e ]", "CLIENT LIST NOT-ID [ $e ]", "CLIENT KILL ID [ $e ]", "HOTKEYS START METRICS 1 CPU [ COUNT 1 ] ; HOTKEYS STOP",
			"COMMAND INFO [ c$e ]", "COMMAND INFO [ ping ]", "COMMAND DOCS [ c$e ]", "COMMAND DOCS [ echo ]",
			"INFO [ s$e ]", "INFO [ server ]", "CONFIG GET [ s$e ]", "CONFIG GET [ maxmemory* ]",
			"LATENCY HISTOGRAM [ c$e ]", "LATENCY HISTOGRAM [ get ]", "LATENCY RESET [ e$e ]",
			"SORT l [ GET # ]", "SORT l [ GET k$e* ] STORE $D", "SORT_RO l [ BY k$e* ]", "SORT_RO l [ GET k$e* ]",
			"SET s v [ GET ]", "GETEX s [ PERSIST ]", "LCS s s [ LEN ]", "COPY s $D [ REPLACE ]", "MEMORY USAGE s [ SAMPLES 1 ]",
			"EXPIRE s 1000 [ XX ]", "PEXPIRE s 1000000 [ XX ]", "EXPIREAT s 9000000000 [ XX ]", "PEXPIREAT s 9000000000000 [ XX ]",
			"SCAN 0 [ MATCH $e* ]", "HSCAN h 0 [ MATCH $e* ]", "SSCAN set 0 [ MATCH $e* ]", "ZSCAN z 0 [ MATCH $e* ]",
			"LPOS l 1 [ RANK 1 ]", "ZRANGE z 0 1 [ WITHSCORES ]", "ZREVRANGE z 0 1 [ WITHSCORES ]",
			"ZRANGEBYSCORE z 0 1 [ LIMIT 0 1 ]", "ZREVRANGEBYSCORE z 1 0 [ LIMIT 0 1 ]", "ZRANGEBYLEX z - + [ LIMIT 0 1 ]",
			"ZREVRANGEBYLEX z + - [ LIMIT 0 1 ]", "ZRANGESTORE $D z 0 1 BYSCORE [ LIMIT 0 1 ]",
			"GEORADIUS z 13 52 1 km [ STORE d$e ]", "GEORADIUS_RO z 13 52 1 km [ ASC ]",
			"GEORADIUSBYMEMBER z m 1 km [ STORE d$e ]", "GEORADIUSBYMEMBER_RO z m 1 km [ ASC ]",
			"GEOSEARCH z BYPOLYGON $n [ 12.$e 52.$e ]",
			"GEOSEARCH z BYRADIUS 1 km [ FROMMEMBER m ]", "GEOSEARCHSTORE $D z FROMMEMBER m BYRADIUS 1 km [ ASC ]",
			"XRANGE x - + [ COUNT 1 ]", "XREVRANGE x + - [ COUNT 1 ]", "XTRIM x MAXLEN ~ 9 [ LIMIT 1 ]",
			"XAUTOCLAIM x g c 0 0 [ JUSTID ]", "XSETID x 9 [ ENTRIESADDED 9 ]",
		},
	},
}

// scalingRejected may get any error: most of these commands take only a few arguments.
var scalingRejected = []string{
	"BF.RESERVE k [ x ]", "BF.INFO k [ x ]", "JSON.SET k [ x ]", "JSON.MERGE k [ x ]", "JSON.DEL k [ x ]", "JSON.FORGET k [ x ]",
	"JSON.CLEAR k [ x ]", "JSON.TYPE k [ x ]", "JSON.RESP k [ x ]", "JSON.STRLEN k [ x ]", "JSON.STRAPPEND k [ x ]", "JSON.ARRLEN k [ x ]",
	"JSON.ARRPOP k [ x ]", "JSON.ARRINDEX k [ x ]", "JSON.OBJLEN k [ x ]", "JSON.OBJKEYS k [ x ]", "JSON.DEBUG MEMORY k [ x ]", "JSON.DEBUG HELP [ x ]",
	"AUTH [ x ]", "PING [ x ]", "SHUTDOWN [ x ]", "FLUSHALL [ x ]", "FLUSHDB [ x ]", "CONFIG SET [ s$e 1 ]", "CONFIG SET [ timeout 0 ]",
	"CLIENT UNBLOCK [ x ]", "CLIENT PAUSE [ x ]", "COMMAND LIST [ x ]", "SLOWLOG GET [ x ]", "SCRIPT FLUSH [ x ]",
	"CLUSTER ADMIN [ x ]", "ACL LOG [ x ]", "ACL GENPASS [ x ]", "ACL CAT [ x ]", "ACL SETUSER u reset [ ~k$e ]", "ACL DELUSER [ u$e ]",
	"CLUSTER HOTKEYS [ x ]", "CLUSTER VIEW [ x ]", "CLUSTER REBALANCE [ x ]", "CLUSTER RECOVER [ x ]", "CLUSTER SLOT-STATS [ x ]",
	"CLUSTER BACKUP-OPEN b n 1 [ x ]", "CLIENT IMPORT-LEASE [ x ]",
	"FUNCTION LOAD [ REPLACE ] x", "FUNCTION FLUSH [ x ]", "FUNCTION LIST [ WITHCODE ]", "FUNCTION RESTORE [ x ]",
	"RESTORE-ASKING k 0 x [ REPLACE ]", "MIGRATE 127.0.0.1 0 k 0 x [ COPY ]",
	"PUBSUB CHANNELS [ x ]", "PUBSUB SHARDCHANNELS [ x ]", "RESTORE k 0 x [ REPLACE ]", "BITCOUNT k [ x ]", "BITPOS k [ x ]",
	"DELEX k [ x ]", "INCREX k [ x ]", "BGSAVE [ x ]", "CLUSTER STATUS [ x ]", "REPLCONF [ x ]", "PSYNC ? -1 [ x ]",
	"GEODIST k [ x ]", "HRANDFIELD k [ x ]", "SRANDMEMBER k [ x ]", "ZRANDMEMBER k [ x ]", "LPOP k [ x ]", "RPOP k [ x ]",
	"SPOP k [ x ]", "ZPOPMAX k [ x ]", "ZPOPMIN k [ x ]", "ZRANK k [ x ]", "ZREVRANK k [ x ]", "XPENDING k [ x ]",
	"XGROUP CREATE k g 0 [ MKSTREAM ]", "XGROUP SETID k g 0 [ ENTRIESREAD 1 ]", "XINFO STREAM k [ x ]", "XCFGSET k [ x ]",
}

var templateWord = regexp.MustCompile(`'[^']*'|\S+`)

// expand returns the commands of a template. value replaces the variables in a word; i counts repetitions from 0.
func expand(template string, n int, value func(word string, i int) string) (commands [][]string) {
	var args []string
	add := func(word string, i int) {
		switch {
		case word != ";":
			args = append(args, value(strings.Trim(word, "'"), i))
		case len(args) > 0:
			commands, args = append(commands, args), nil
		}
	}
	for words := templateWord.FindAllString(template+" ;", -1); len(words) > 0; words = words[1:] {
		if words[0] != "[" {
			add(words[0], 0)
			continue
		}
		end := slices.Index(words, "]")
		for i := range n {
			for _, word := range words[1:end] {
				add(word, i)
			}
		}
		words = words[end:]
	}
	return commands
}

// TestScalingCoversCommands checks that TestScaling has a request for each command with a variable number of arguments.
func TestScalingCoversCommands(t *testing.T) {
	table := commandTable(t, Start(t, Options{Nodes: 1}).Nodes[0])
	covered := map[string]bool{"quit": true} // it reads no argument, and closes the connection
	templates := slices.Clone(scalingRejected)
	for _, g := range scalingGroups {
		templates = slices.Concat(templates, g.keeps, g.changes)
	}
	for _, template := range templates {
		const n = 100
		for _, args := range expand(template, n, func(word string, _ int) string { return word }) {
			if len(args) > n {
				covered[commandName(t, table, args)] = true
			}
		}
	}
	for name, row := range table {
		if row.arity < 0 && row.subcommands == 0 && !covered[name] {
			t.Errorf("%s takes a variable number of arguments: add it to scalingGroups or scalingRejected", name)
		}
	}
}

// commandRow is what COMMAND reports about a command or subcommand.
type commandRow struct {
	arity       int
	subcommands int
}

// commandTable asks a node for its commands. A subcommand has a name such as "config|get".
func commandTable(t *testing.T, n *Node) map[string]commandRow {
	t.Helper()
	cl := n.Client()
	defer cl.Close()
	rows, err := cl.Do(t.Context(), "command").Slice()
	if err != nil || len(rows) == 0 {
		t.Fatalf("COMMAND returned %d rows: %v", len(rows), err)
	}
	table := map[string]commandRow{}
	for i := 0; i < len(rows); i++ {
		fields := rows[i].([]any)
		subcommands := fields[9].([]any)
		table[fields[0].(string)] = commandRow{int(fields[1].(int64)), len(subcommands)}
		rows = append(rows, subcommands...)
	}
	return table
}

// commandName returns the name under which the command table knows a call.
func commandName(t *testing.T, table map[string]commandRow, args []string) string {
	t.Helper()
	name := strings.ToLower(args[0])
	if table[name].subcommands > 0 {
		name += "|" + strings.ToLower(args[1])
	}
	if _, ok := table[name]; !ok {
		t.Fatalf("no such command: %s", args[:2])
	}
	return name
}
