package clustertest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// keyset maps names to values.
type keyset = map[string]string

// switchMode is a configuration that both servers get, and what Redis makes of it.
type switchMode struct {
	args        []string
	savesAtStop bool
	appendOnly  bool
}

// switchedDir is a directory in which Redis and ringcache take turns.
type switchedDir struct {
	switchMode
	t       *testing.T
	rng     *rand.Rand
	node    *Node
	redis   string // the program
	history []string

	// allowed begins with the keys that Redis alone would have after a kill. The later acknowledged states follow.
	allowed []keyset
	current keyset
	backups []switchBackup
	copied  string // the backup that was copied last
}

// switchBackup is a copy of dump.rdb.
type switchBackup struct {
	file string
	keys keyset
}

// TestSwitchBackAndForth runs Redis and ringcache in one directory, in a random order, with writes, saves, copied
// backups, stops and kills.
func TestSwitchBackAndForth(t *testing.T) {
	parallel(t)
	servers := []testenv.Server{testenv.Redis7}
	if testenv.Soak() {
		servers = append(servers, testenv.Redis8, testenv.Valkey9)
	}
	for _, server := range servers {
		for name, mode := range map[string]switchMode{
			"rules":      {args: []string{"--save", "3600 1"}, savesAtStop: true},
			"appendonly": {args: []string{"--save", "", "--appendonly", "yes"}, appendOnly: true},
			"neither":    {args: []string{"--save", ""}},
		} {
			t.Run(string(server)+"/"+name, func(t *testing.T) {
				parallel(t)
				d := &switchedDir{switchMode: mode, t: t, rng: testenv.Rand(t), redis: testenv.Tool(t, string(server))}
				d.node, d.allowed = NewNode(t, append([]string{"--dbfilename", "dump.rdb"}, mode.args...)...), []keyset{{}}
				d.must(os.MkdirAll(d.node.Dir, 0o700))
				d.switchAtRandom(testenv.Iterations(60, 12))
			})
		}
	}
}

func (d *switchedDir) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatalf("%v\nafter %s", err, strings.Join(d.history, ", "))
	}
}

func (d *switchedDir) note(step string) { d.history = append(d.history, step) }

func (d *switchedDir) switchAtRandom(starts int) {
	wasRingcache := false
	for i := range starts {
		isRingcache := i > 0 && d.rng.IntN(5) < 3
		if wasRingcache && !isRingcache {
			d.forgetHandback()
			d.handBack()
		}
		if len(d.backups) > 0 && d.rng.IntN(4) == 0 {
			d.copyBackup(d.backups[d.rng.IntN(len(d.backups))])
		}
		if wasRingcache = isRingcache; isRingcache {
			d.runRingcache()
		} else {
			d.runRedis()
		}
		kept, _ := filepath.Glob(filepath.Join(d.node.Dir, "*.kept-*")) // a node asks its operator for this after five
		for _, path := range kept {
			d.must(os.Remove(path))
		}
	}
}

// forgetHandback starts a Redis that has no current files. It must exit, rather than serve old keys or none.
func (d *switchedDir) forgetHandback() {
	if !d.appendOnly || d.rng.IntN(2) == 0 {
		return
	}
	d.note("Redis too early")
	ctx, cancel := context.WithTimeout(d.t.Context(), readyTimeout)
	defer cancel()
	args := append([]string{"--dir", d.node.Dir, "--bind", "127.0.0.1", "--port", strconv.Itoa(testenv.FreePort(d.t))}, d.args...)
	if out, _ := testenv.CommandContext(ctx, d.redis, args...).CombinedOutput(); !strings.Contains(string(out), "run cachectl handback") {
		d.must(fmt.Errorf("no advice in the log of Redis:\n%s", out))
	}
}

func (d *switchedDir) handBack() {
	d.note("handback")
	file, missing := os.ReadFile(d.rdbPath())
	if missing != nil && !d.appendOnly && !d.savesAtStop {
		return // nothing was ever stored
	}
	if isIgnored := d.appendOnly && string(file) == d.copied; isIgnored { // the command would refuse it
		os.Remove(d.rdbPath())
	}
	if out, err := testenv.Command(Tool(d.t, "cachectl"), "handback", d.node.Dir).CombinedOutput(); err != nil {
		d.must(fmt.Errorf("%w: %s", err, out))
	}
}

func (d *switchedDir) rdbPath() string { return filepath.Join(d.node.Dir, "dump.rdb") }

func (d *switchedDir) copyBackup(b switchBackup) {
	d.note("copy a backup")
	old, _ := os.ReadFile(d.rdbPath())
	putFile(d.t, d.rdbPath(), b.file)
	d.copied = b.file
	if !d.appendOnly && string(old) != b.file {
		d.allowed = []keyset{b.keys}
	}
}

func (d *switchedDir) runRingcache() {
	d.note("ringcache")
	d.node.Start()
	d.use(d.node.Client(), d.node.Stop, d.node.Kill)
}

func (d *switchedDir) runRedis() {
	d.note("Redis")
	port := strconv.Itoa(testenv.FreePort(d.t))
	// With everysec, Redis postpones its writes during a sync, and a kill loses them.
	args := []string{"--dir", d.node.Dir, "--bind", "127.0.0.1", "--port", port, "--appendfsync", "always"}
	cmd := testenv.Command(d.redis, append(args, d.args...)...)
	d.must(cmd.Start())
	end := func(signal syscall.Signal) func() {
		return func() { cmd.Process.Signal(signal); cmd.Wait() }
	}
	defer end(syscall.SIGKILL)()
	d.use(redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + port}), end(syscall.SIGTERM), end(syscall.SIGKILL))
}

// use checks the keys of a server that is starting, changes them, and ends it.
func (d *switchedDir) use(c *redis.Client, stop, kill func()) {
	defer c.Close()
	ctx := d.t.Context()
	var names []string
	Eventually(d.t, readyTimeout, "the keys are served after "+strings.Join(d.history, ", "), func() bool {
		var err error
		names, err = c.Keys(ctx, "*").Result()
		return err == nil
	})
	d.current = keyset{}
	for _, name := range names {
		d.current[name] = c.Get(ctx, name).Val()
	}
	if !slices.ContainsFunc(d.allowed, func(k keyset) bool { return maps.Equal(k, d.current) }) {
		d.must(fmt.Errorf("the keys are %v, want one of %v", d.current, d.allowed))
	}
	for range d.rng.IntN(6) {
		if d.rng.IntN(4) == 0 {
			d.save(c)
		} else {
			d.write(c)
		}
	}
	if d.rng.IntN(2) == 0 {
		d.note("kill")
		kill()
		return
	}
	d.note("stop")
	if stop(); d.savesAtStop {
		d.allowed = []keyset{d.current}
	}
}

func (d *switchedDir) write(c *redis.Client) {
	d.note("write")
	set, deleted, value := strconv.Itoa(d.rng.IntN(8)), strconv.Itoa(d.rng.IntN(16)), strconv.Itoa(len(d.history))
	_, err := c.TxPipelined(d.t.Context(), func(p redis.Pipeliner) error {
		return errors.Join(p.Del(d.t.Context(), deleted).Err(), p.Set(d.t.Context(), set, value, 0).Err())
	})
	d.must(err)
	d.current = maps.Clone(d.current)
	delete(d.current, deleted)
	d.current[set] = value
	if d.appendOnly {
		d.allowed = nil
	}
	d.allowed = append(d.allowed, d.current)
}

// save does what a backup job does. Like Redis, a node writes dump.rdb once the settings name it.
func (d *switchedDir) save(c *redis.Client) {
	d.note("save")
	d.must(c.Save(d.t.Context()).Err())
	file, err := os.ReadFile(d.rdbPath())
	d.must(err)
	d.allowed, d.backups = []keyset{d.current}, append(d.backups, switchBackup{string(file), d.current})
}
