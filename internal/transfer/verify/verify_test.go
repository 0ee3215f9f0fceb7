package verify

import (
	"bufio"
	"bytes"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/oracle/dataset"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/scan"
	"github.com/ringcache/ringcache/server/servertest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run sends commands that are separated by semicolons. A tilde stands for a space within an argument.
func run(t *testing.T, addr, commands string) {
	t.Helper()
	c, err := client.Dial(t.Context(), addr, client.Options{})
	must(t, err)
	defer c.Close()
	for command := range strings.SplitSeq(commands, ";") {
		args := strings.FieldsFunc(command, func(r rune) bool { return r == ' ' })
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "~", " ")
		}
		if _, err := c.Do(t.Context(), args...); err != nil && len(args) > 0 {
			t.Fatalf("%s: %v", command, err)
		}
	}
}

func loadLibrary(name string, result int) string {
	return fmt.Sprintf(";FUNCTION LOAD REPLACE #!lua~name=%s\nredis.register_function('%[1]s',function()return(%d)end);", name, result)
}

// sides is a source, and a target that it was imported into.
type sides struct {
	source endpoint.Topology
	target *transfer.Target
}

// importByScan replaces the contents of the target.
func importByScan(t *testing.T, source, target string) (s sides) {
	t.Helper()
	run(t, target, "FLUSHALL; FUNCTION FLUSH")
	var err error
	s.source, err = endpoint.Endpoint{Addr: source}.Discover(t.Context())
	must(t, err)
	s.target, err = transfer.OpenTarget(t.Context(), target, client.Options{})
	must(t, err)
	for _, shard := range s.source.Shards {
		from, err := scan.Open(t.Context(), shard, transfer.Filter{})
		must(t, err)
		defer from.Close()
		must(t, (&transfer.Import{Target: s.target}).Run(t.Context(), from))
	}
	return s
}

// expect verifies the live source, and checks the kind of difference of each key.
func (s sides) expect(t *testing.T, o Options, want map[string]Kind) Report {
	t.Helper()
	r, err := Live(t.Context(), s.source, s.target, o)
	must(t, err)
	checkReport(t, r, want)
	return r
}

func checkReport(t *testing.T, r Report, want map[string]Kind) {
	t.Helper()
	unseen := maps.Clone(want)
	for _, d := range r.Differences {
		if d.Kind != unseen[d.Key] {
			t.Errorf("%s: kind %q, want %q", d, d.Kind, unseen[d.Key])
		}
		delete(unseen, d.Key)
	}
	if len(unseen) > 0 || r.Total != int64(len(want)) {
		t.Errorf("%d differences, want %d; not found: %v", r.Total, len(want), unseen)
	}
}

const (
	stream   = "XADD @ 1-1 f a; XADD @ 2-1 f b; XGROUP CREATE @ g 0; XREADGROUP GROUP g c COUNT 1 STREAMS @ >"
	fieldTTL = "HSET @ f 1 g 2; HPEXPIREAT @ 5000000000000 FIELDS 1 f"

	equal        Kind = ""
	unreplicated Kind = "unreplicated" // a difference only from a file
)

// plants are keys, which stand for @, with the commands that create them, and those that then change the target.
var plants = []struct {
	key, create, change string
	want                Kind
}{
	{"missing", "SET @ v", "DEL @", Missing},
	{"extra", "", "SET @ v", Extra},
	{"other-database", "SET @ v", "COPY @ @ DB 7", Extra},
	{"type", "SADD @ v", "DEL @; RPUSH @ v", Type},
	{"string", "SET @ 10", "SET @ 010", Value},
	{"order", "RPUSH @ a b", "LMOVE @ @ LEFT RIGHT", Value},
	{"member", "SADD @ 1 4", "DEL @; SADD @ 2 3", Value},
	{"score", "ZADD @ 0.1 a", "ZADD @ 0.10000000000000002 a", Value},
	{"swapped-values", "HSET @ a 1 b 2", "HSET @ a 2 b 1", Value},
	{"hll", "PFADD @ a b", "PFADD @ c", Value},
	{"ttl", "SET @ v PXAT 5000000000000", "PEXPIREAT @ 5000000000001", TTL},
	{"ttl-lost", "SET @ v PXAT 5000000000000", "PERSIST @", TTL},
	{"overdue", "SET @ v", "PEXPIREAT @ 1000", TTL},
	{"field-ttl", fieldTTL, "HPEXPIREAT @ 5000000000001 FIELDS 1 f", FieldTTL},
	{"field-ttl-lost", fieldTTL, "HPERSIST @ FIELDS 1 f", FieldTTL},
	{"field-ttl-added", "HSET @ f 1", "HEXPIRE @ 100000 FIELDS 1 f", FieldTTL},
	{"field-overdue", fieldTTL, "HPEXPIREAT @ 1000 FIELDS 1 f", Value},
	{"entry", stream, "XDEL @ 2-1", Value},
	{"entry-value", "XADD @ 1-1 f a", "DEL @; XADD @ 1-1 f b", Value},
	{"last-id", stream, "XSETID @ 9-9", Stream},
	{"entries-added", stream, "XSETID @ 2-1 ENTRIESADDED 9", Stream},
	{"group", stream, "XGROUP CREATE @ h 0", Stream},
	{"group-position", stream, "XGROUP SETID @ g 2-1", Stream},
	{"acknowledged", stream, "XACK @ g 1-1", Stream},
	{"owner", stream, "XCLAIM @ g d 0 1-1", Stream},
	{"consumer", stream, "XGROUP CREATECONSUMER @ g d", unreplicated},
	{"redelivered", stream, "XREADGROUP GROUP g c STREAMS @ 0", unreplicated},
	{"idmp", stream, "XCFGSET @ IDMP-MAXSIZE 5", unreplicated},
	{"ttl-and-consumer", stream, "XGROUP CREATECONSUMER @ g d; EXPIRE @ 100000", TTL},

	{"hll-cache", "PFADD @ a b", "PFCOUNT @", equal},
	{"hll-dense", "PFADD @ a b c d e f g h i j k l", "PFDEBUG TODENSE @", equal},
	{"set-encoding", "SADD @ -1 70000", "SADD @ LONG; SREM @ LONG", equal},
	{"hash-encoding", "HSET @ -5 -70000 b 5000000000", "HSET @ LONG 1; HDEL @ LONG", equal},
	{"zset-encoding", "ZADD @ 0.1 a -0 b inf c 1e22 d", "ZADD @ 1 LONG; ZREM @ LONG", equal},
	{"expired", "", "SET @ v PXAT 1000", equal},
	{"expired-field", "HSET @ f 1", "HSETEX @ PXAT 1000 FIELDS 1 g 1", equal},
	{"expired-hash", "", "HSETEX @ PXAT 1000 FIELDS 1 g 1", equal},
}

func TestPlantedDifferences(t *testing.T) {
	testenv.SkipUnderRace(t, "its clusters take most of a minute there")
	testenv.CheckOnly(t, "it compares several servers, for seconds")
	t.Parallel()
	target := servertest.StartCluster(t, 2).Addr()
	run(t, target, "CONFIG SET import-mode yes") // keeps overdue keys, as if they had expired just after being read
	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			dir := t.TempDir()
			source := server.Start(t, "--dir", dir)
			dataset.Fill(t, server, source, testenv.Iterations(30, 2))
			run(t, source, loadLibrary("lost", 1)+loadLibrary("changed", 1))
			changes := "FUNCTION DELETE lost" + loadLibrary("changed", 2) + loadLibrary("added", 1)
			libraries := map[string]Kind{"lost": Function, "changed": Function, "added": Function}
			fromLive, fromFile := maps.Clone(libraries), maps.Clone(libraries)
			for _, p := range plants {
				if server == testenv.Redis7 && p.create == fieldTTL {
					continue
				}
				expand := strings.NewReplacer("@", p.key, "LONG", strings.Repeat("x", 100)).Replace
				run(t, source, expand(p.create))
				changes += expand(p.change) + ";"
				if p.want == unreplicated {
					fromFile[p.key] = Stream
				} else if p.want != equal {
					fromLive[p.key], fromFile[p.key] = p.want, p.want
				}
			}
			fromFile["ttl-and-consumer"] = Stream
			s := importByScan(t, source, target)
			count := dataset.Equal(t, source, target)
			if r := s.expect(t, Options{}, nil); int(r.Keys)+r.Functions != count || r.Unreplicated+r.Expired > 0 {
				t.Errorf("report %+v, want %d equal keys and libraries", r, count)
			}

			run(t, target, changes)
			if r := s.expect(t, Options{}, fromLive); r.Unreplicated != 3 || r.Expired != 2 {
				t.Errorf("%d unreplicated and %d expired, want 3 and 2", r.Unreplicated, r.Expired)
			}
			run(t, source, "SAVE")
			file, err := os.ReadFile(filepath.Join(dir, "dump.rdb"))
			must(t, err)
			r, err := Snapshot(t.Context(), transfer.NewStream("file", bytes.NewReader(file), 0), s.target, Options{})
			must(t, err)
			checkReport(t, r, fromFile)
			if _, err := Snapshot(t.Context(), transfer.NewStream("file", bytes.NewReader(file[:len(file)/2]), 0), s.target, Options{}); err == nil {
				t.Error("a truncated file was verified")
			}

			maps.DeleteFunc(fromLive, func(key string, kind Kind) bool { return kind == Extra || key == "added" })
			s.expect(t, Options{AllowExtra: true}, fromLive)
			libraries["ttl"] = TTL
			s.expect(t, Options{Filter: transfer.Filter{Databases: []int{0}, Match: []string{"ttl*", "other-*"}, Exclude: []string{"ttl-*"}}}, libraries)
		})
	}
}

func TestSources(t *testing.T) {
	testenv.SkipUnderRace(t, "its clusters take most of a minute there")
	testenv.CheckOnly(t, "it compares several servers, for seconds")
	cluster := servertest.StartCluster(t, 3)
	target := cluster.Addr()
	const keys = 2*scan.PageKeys + 1
	each := func(lua string) string { return "EVAL for~i=1," + strconv.Itoa(keys) + "~do~" + lua + "end 0" }

	t.Run("hosted", func(t *testing.T) {
		source := testenv.Redis7.Start(t)
		run(t, source, "SET a 1 EX 100000; SET b 1 EX 100000; SELECT 3; SET c 1; ACL SETUSER default -@all +scan +dump +pttl +info +select +time +ping")
		s := importByScan(t, source, target)
		run(t, target, "EXPIRE b 200000")
		r := s.expect(t, Options{}, map[string]Kind{"b": TTL})
		if notes := fmt.Sprint(r.Notes); r.Keys != 3 || !strings.Contains(notes, "Functions") || !strings.Contains(notes, "PEXPIRETIME") {
			t.Errorf("report %+v, want 3 keys and two notes", r)
		}
	})
	t.Run("unsupported", func(t *testing.T) {
		source := testenv.Redis8.Start(t, "--databases", "20")
		s := importByScan(t, source, target)
		run(t, source, "VADD vectors VALUES 2 1 1 a; SELECT 19; SET far 1")
		if r := s.expect(t, Options{}, map[string]Kind{"vectors": Missing, "far": Missing}); !strings.Contains(fmt.Sprint(r), "vectorset") {
			t.Errorf("the module's type is not named: %v", r)
		}
		s.expect(t, Options{SkipUnsupported: true}, nil)
	})
	t.Run("expiring", func(t *testing.T) {
		source := testenv.Redis8.Start(t)
		run(t, source, each("redis.call('hsetex',i,'px',i*7%400+1,'fields',1,'f',1)redis.call('hset',i,'g',1)redis.call('pexpire',i,i%500+1)"))
		s := importByScan(t, source, target)
		for left := true; left && !t.Failed(); {
			left = s.expect(t, Options{}, nil).Keys > 0
		}
	})
	t.Run("ringcache", func(t *testing.T) {
		source := servertest.StartCluster(t, 2).Addr()
		run(t, source, "MSET a 1 b 2 c 3 d 4; SELECT 9; SET a 1; SELECT 10; SET b 1"+loadLibrary("lib", 1))
		status, err := client.Dial(t.Context(), source, client.Options{})
		must(t, err)
		defer status.Close()
		nodes, err := status.Status(t.Context())
		must(t, err)
		for _, addr := range []string{source, nodes.Nodes[0].ShardAddr} {
			importByScan(t, addr, target).expect(t, Options{}, nil)
			dataset.Equal(t, source, target)
		}
	})
	t.Run("many differences and a failover", func(t *testing.T) {
		source := testenv.Redis7.Start(t)
		run(t, source, each("redis.call('set',i,1)"))
		s := importByScan(t, source, target)
		run(t, source, each("redis.call('incr',i)")+";DEL 1")
		r, err := Live(t.Context(), s.source, s.target, Options{Progress: func(_, _, _ int64) { cluster.Nodes[0].Close() }})
		if err != nil || len(r.Differences) != maxListed || !maps.Equal(r.Counts, map[Kind]int64{Value: keys - 1, Extra: 1}) {
			t.Errorf("%d listed of %v, error %v", len(r.Differences), r.Counts, err)
		}
	})
}

func TestKeyJoinSpills(t *testing.T) {
	j := newKeyJoin()
	j.spillBytes = 100
	defer j.close()
	const keys = 10_000
	for i := range keys {
		must(t, j.addSource(min(i%100, 1), strconv.Itoa(i)))
	}
	want := map[string]int{}
	for i := range keys {
		must(t, j.addTarget(1, strconv.Itoa(i)))
		if i%100 == 0 {
			want[strconv.Itoa(i)] = 1
		}
	}
	got := map[string]int{}
	must(t, j.eachExtra(func(db int, key string) error {
		got[key] += db
		return nil
	}))
	if !maps.Equal(got, want) || j.parts[0].file == nil {
		t.Errorf("extra keys %v, file %v", got, j.parts[0].file)
	}
}

// A node that has lost its quorum still accepts connections.
func TestAvoidsNodeWithoutQuorum(t *testing.T) {
	testenv.CheckOnly(t, "it waits for seconds in real time")
	isolated, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer isolated.Close()
	go func() {
		for c, err := isolated.Accept(); err == nil; c, err = isolated.Accept() {
			for lines := bufio.NewScanner(c); lines.Scan(); {
				if strings.HasPrefix(lines.Text(), "*") {
					fmt.Fprint(c, "-CLUSTERDOWN The cluster is down\r\n")
				}
			}
			c.Close()
		}
	}()
	c, err := client.Dial(t.Context(), servertest.StartCluster(t, 1).Addr(), client.Options{})
	must(t, err)
	defer c.Close()
	status, err := c.Status(t.Context())
	must(t, err)
	target := transfer.NewTarget(isolated.Addr().String(), client.Options{}, status)
	_, err = Snapshot(t.Context(), transfer.NewStream("file", strings.NewReader("REDIS0003\xff"), 0), target, Options{})
	must(t, err)
}
