package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
)

// Names for -rows that other code refers to.
const (
	rowSlot    = "slot"
	rowPause   = "pause"
	rowRestart = "restart"
	rowSave    = "bgsave"
	rowAdd     = "add"
)

// syncRow is one scenario. The node that leaves and returns is always the subject's last one: for a peer, the replica.
type syncRow struct {
	name        string
	repairAfter string   // --repair-after of the nodes; "" = the default
	nodeFlags   []string // other flags
	run         func(*copyRun, context.Context) error
}

var syncRows = []syncRow{
	{"rebuild", "3s", nil, (*copyRun).rebuild},
	{"return", "3s", nil, (*copyRun).returnAfterRebuild},
	{"refill", "never", nil, (*copyRun).refill},
	{rowSlot, "never", nil, (*copyRun).refill},
	{"load", "never", nil, (*copyRun).refillUnderLoad},
	{rowPause, "", nil, (*copyRun).pause},
	{rowRestart, "", []string{"--appendonly", "yes"}, (*copyRun).restart},
	{rowSave, "", []string{"--dbfilename", backupFile}, (*copyRun).save},
}

func syncRowNames() (names []string) {
	for _, row := range syncRows {
		names = append(names, row.name)
	}
	return append(names, rowAdd)
}

// rebuild measures how the survivors replace the copies of a dead node.
func (r *copyRun) rebuild(ctx context.Context) error {
	if r.peer {
		return r.refill(ctx)
	}
	r.result.oneRole = true
	r.readers = r.staying
	if err := r.empty(ctx); err != nil {
		return err
	}
	return r.measure(ctx, transfer{into: r.staying, done: r.rebuilt})
}

// returnAfterRebuild measures the automatic rebalance that gives a node its share back.
func (r *copyRun) returnAfterRebuild(ctx context.Context) error {
	if r.peer {
		return r.refill(ctx)
	}
	if err := r.empty(ctx); err != nil {
		return err
	}
	if err := pollUntil(ctx, func() (bool, error) { return r.rebuilt(ctx) }); err != nil {
		return err
	}
	return r.measure(ctx, r.fullCopy())
}

// refill measures the copy to a node that returns empty before its copies are rebuilt.
func (r *copyRun) refill(ctx context.Context) error {
	if err := r.empty(ctx); err != nil {
		return err
	}
	return r.measure(ctx, r.fullCopy())
}

func (r *copyRun) fullCopy() transfer {
	if r.peer { // its work begins with a fork, before any byte flows
		return transfer{begin: r.s.attachReplica, done: r.replicaCaughtUp()}
	}
	return transfer{begin: r.startAgain, into: []int{r.lastPort}, done: r.returned}
}

// refillUnderLoad is refill under a closed-loop load. A request costs less while the node is away, because fewer writes
// are replicated. The copy leads from that state to the other, so the mean of both costs is subtracted.
func (r *copyRun) refillUnderLoad(ctx context.Context) error {
	if err := r.addSmallKeys(ctx); err != nil {
		return err
	}
	if err := r.empty(ctx); err != nil {
		return err
	}
	t := r.smallTraffic(50)
	before, costBefore, err := r.requestCost(ctx, &t)
	if err != nil {
		return err
	}
	clients := startPipelines(ctx, &t, r.depth)
	copying := r.fullCopy()
	copying.flowing = func() error {
		_, err := clients.stop()
		clients = startPipelines(ctx, &t, r.depth)
		return err
	}
	err = r.measure(ctx, copying)
	during, loadErr := clients.stop()
	if err := errors.Join(err, loadErr); err != nil {
		return err
	}
	if !r.peer { // primary balancing is not part of the clients' cost
		if err := r.s.await(ctx, r.s.port, func(ctx context.Context, c *client.Conn) error { return ready(ctx, c, len(r.s.ports)) }); err != nil {
			return err
		}
	}
	_, costAfter, err := r.requestCost(ctx, &t)
	half := float64(during.Replies) / 2
	r.result.before, r.result.during = before, during
	r.result.clientCPU = cpuSplit{}.plus(costBefore, half).plus(costAfter, half)
	return err
}

func (r *copyRun) pause(ctx context.Context) error {
	node := r.last().Process
	defer node.Signal(syscall.SIGCONT) //nolint:errcheck // after an error, so that the node can shut down
	return r.absence(ctx, func(ctx context.Context) error {
		if err := node.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		if err := sleep(ctx, r.away); err != nil || !r.peer {
			return err
		}
		// Valkey would keep the connection for a minute. Closing it makes the replica ask for a partial resync.
		_, err := query(ctx, r.s.port, "CLIENT", "KILL", "TYPE", "replica")
		return err
	}, func(context.Context) error { return node.Signal(syscall.SIGCONT) })
}

func (r *copyRun) restart(ctx context.Context) error {
	return r.absence(ctx, func(ctx context.Context) error {
		if r.peer { // a replica can resume from an RDB file, but not from an append-only file
			r.lastArgs = append(r.lastArgs, "--replicaof", "127.0.0.1", strconv.Itoa(r.s.port))
			if _, err := query(ctx, r.lastPort, "CONFIG", "SET", "save", "3600 1"); err != nil {
				return err
			}
		}
		return r.endLast(ctx, syscall.SIGTERM)
	}, r.startAgain)
}

// absence measures how the last node catches up under small writes. Bytes count from when it leaves, and time from when
// it comes back.
func (r *copyRun) absence(ctx context.Context, leave, comeBack func(context.Context) error) error {
	if err := r.addSmallKeys(ctx); err != nil {
		return err
	}
	inSync := func() func(context.Context) (bool, error) { return r.returned }
	if r.peer {
		inSync = r.replicaCaughtUp
		if err := r.s.attachReplica(ctx); err != nil {
			return err
		}
	}
	attached := inSync()
	if err := pollUntil(ctx, func() (bool, error) { return attached(ctx) }); err != nil {
		return err
	}
	if err := r.awaitDisks(ctx); err != nil {
		return err
	}
	t := r.smallTraffic(100)
	t.Rate = r.writes
	writes, err := load.Start(ctx, t)
	if err != nil {
		return err
	}
	err = r.measure(ctx, transfer{prepare: leave, begin: comeBack, done: inSync(), flowing: func() error {
		writes.Cut()
		return nil
	}})
	r.result.during = writes.Cut()
	return errors.Join(err, writes.Stop())
}

// save measures BGSAVE on the last node, which for a peer is its only one.
func (r *copyRun) save(ctx context.Context) error {
	r.result.data, r.result.oneRole = r.data.bytes(), len(r.s.ports) == 1
	err := r.measure(ctx, transfer{
		begin: func(ctx context.Context) error {
			_, err := query(ctx, r.lastPort, "BGSAVE")
			return err
		},
		done: func(ctx context.Context) (bool, error) {
			info, err := query(ctx, r.lastPort, "INFO", "persistence")
			if strings.Contains(info.Str, "rdb_last_bgsave_status:err") {
				err = errors.New("BGSAVE has failed")
			}
			return strings.Contains(info.Str, "rdb_bgsave_in_progress:0"), err
		},
	})
	if err != nil {
		return err
	}
	path := r.s.file(backupFile)
	if !r.peer {
		path = filepath.Join(r.s.dir, strconv.Itoa(r.lastPort), backupFile)
	}
	file, err := os.Stat(path)
	if err != nil {
		return err
	}
	if r.result.moved = file.Size(); file.Size() < int64(r.data.keys)*int64(r.data.valueLen) {
		return fmt.Errorf("the RDB file has %d bytes, which is less than the values", file.Size())
	}
	return nil
}
