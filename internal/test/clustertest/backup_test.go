package clustertest

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// backupKeys makes each node's stream long enough that cachectl also connects to the node itself.
const backupKeys = 50_000

// TestBackupUnderFaults takes one backup after the other, while clients transfer amounts, a node joins, slots move, and
// a node is killed. Each backup must have the right sum, and every transfer that was acknowledged before it began.
func TestBackupUnderFaults(t *testing.T) {
	parallel(t)
	testenv.Tool(t, string(testenv.Redis7))
	c := Start(t, Options{})
	entry, fill := c.Nodes[0], filler{backupKeys}
	fill.fill(t, entry)
	var accounts []string
	for i := range bankAccounts {
		accounts = append(accounts, "account:"+strconv.Itoa(i))
	}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var transfers, finished atomic.Int64
	seed, pace := testenv.Seed(t), time.Millisecond
	if measured() {
		pace = time.Microsecond
	}
	for i, way := range transferMethods {
		cl, rng := c.Nodes[i%2].Client(), rand.New(rand.NewPCG(seed, uint64(i)))
		running.Go(func() {
			for tick := time.Tick(pace); ctx.Err() == nil; <-tick {
				if way.do(ctx, cl, "any", accounts[rng.IntN(bankAccounts)], accounts[rng.IntN(bankAccounts)], 1+rng.Int64N(100)) == nil {
					transfers.Add(1)
				}
			}
		})
	}
	type backup struct {
		path      string
		transfers int64
	}
	var backups []backup
	var victim atomic.Pointer[Node]
	root := t.TempDir()
	running.Go(func() {
		for ctx.Err() == nil {
			dir := filepath.Join(root, strconv.Itoa(len(backups)))
			b := backup{filepath.Join(dir, "dump.rdb"), transfers.Load()}
			_ = os.Mkdir(dir, 0o700) // the backup reports a failure
			// A node that dies now fails over while the other nodes' streams are open.
			if n := victim.Swap(nil); n != nil {
				n.Kill()
			}
			out, err := cachectl(t, entry, "backup", b.path)
			if t.Log(out); err != nil {
				t.Errorf("backup: %v", err)
				stop()
			}
			backups = append(backups, b)
			finished.Add(1)
		}
	})
	awaitBackup := func() {
		before, sent := finished.Load(), transfers.Load()
		Eventually(t, toolTimeout, "a backup and a transfer", func() bool {
			return t.Failed() || finished.Load() > before && transfers.Load() > sent
		})
	}
	awaitBackup()
	c.Add()
	c.WaitStatus(entry, "the fourth node", func(st *Status) bool { return isHealthy(st, 4) })
	if out, err := cachectl(t, entry, "rebalance", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.WaitHealthy()
	victim.Store(c.Nodes[2])
	Eventually(t, toolTimeout, "the kill", func() bool { return t.Failed() || victim.Load() == nil })
	awaitBackup()
	stop()
	if running.Wait(); t.Failed() {
		return
	}
	for _, n := range []*Node{c.Nodes[0], c.Nodes[1], c.Nodes[3]} {
		n.Kill()
	}

	var last string
	for _, b := range backups {
		t.Run("", func(t *testing.T) {
			cl := redis.NewClient(&redis.Options{Addr: testenv.Redis7.Start(t, "--dir", filepath.Dir(b.path)), ReadTimeout: readyTimeout})
			defer cl.Close()
			sums, err := sumFields(cl, accounts)
			if err != nil || sums["balance"] != 0 || sums["in any"] != sums["out any"] || sums["in any"] < b.transfers {
				t.Errorf("after at least %d transfers: %v, %v", b.transfers, sums, err)
			}
			if keys := cl.DBSize(t.Context()).Val() - cl.Exists(t.Context(), accounts...).Val(); keys != backupKeys {
				t.Errorf("%d other keys", keys)
			}
		})
		last = b.path
	}
	for _, nodes := range []int{5, 1}[:testenv.Iterations(2, 1)] {
		t.Run("restore to "+strconv.Itoa(nodes), func(t *testing.T) {
			target := Start(t, Options{Nodes: nodes}).Nodes[0]
			if out, err := cachectl(t, target, "restore", "--verify", last); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			fill.check(t, target)
			if sums, err := sumFields(target.Client(), accounts); err != nil || sums["balance"] != 0 || sums["in any"] == 0 {
				t.Errorf("%v, %v", sums, err)
			}
		})
	}
}

// TestBackupRights uses TLS and standalone mode, with the rules that docs/howto/backup.md lists.
func TestBackupRights(t *testing.T) {
	parallel(t)
	certs := testenv.NewCerts(t, "127.0.0.1")
	n := Start(t, Options{Nodes: 2, TLS: certs, Args: []string{"--client-mode", "standalone"}}).Nodes[0]
	admin := n.Client()
	mustDo(t, admin, "mset", "a", 1, "b", 2)
	for i, c := range []struct{ rules, want string }{
		{"~a* +@all", "NOPERM"},
		{"%W~* +@all", "NOPERM"},
		{"~* +@all -@admin", "NOPERM"},
		{"%R~* +cluster|status +cluster|backup-open +cluster|backup-read +cluster|backup-mark +cluster|backup-close " +
			"+multi +exec +function|dump +info", "Backed up 2 keys"},
	} {
		user, dir := "user"+strconv.Itoa(i), t.TempDir()
		if err := admin.ACLSetUser(t.Context(), user, strings.Fields("on >secret "+c.rules)...).Err(); err != nil {
			t.Fatal(err)
		}
		out, err := cachectl(t, n, "--tls", "--cacert", certs.CAFile, "--cert", certs.CertFile, "--key", certs.KeyFile,
			"--user", user, "--pass", "secret", "backup", filepath.Join(dir, "dump.rdb"))
		if files, _ := os.ReadDir(dir); !strings.Contains(out, c.want) || (err == nil) != (len(files) > 0) {
			t.Errorf("%s: %v, files %v: %s", c.rules, err, files, out)
		}
	}
}
