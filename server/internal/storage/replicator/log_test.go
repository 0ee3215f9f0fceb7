package replicator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// newLogged returns a primary and a replica with transaction support.
func newLogged(t testing.TB) (*replicatedKeyspace, *Log) {
	k := newReplicatedKeyspace(t, 1<<30)
	k.repl.host.Cluster, k.repl.host.Transactions = fixedLevelCluster{level: 6}, 6
	k.ctx.UndoLog = new(command.UndoLog)
	return k, k.repl.Log()
}

func (k *replicatedKeyspace) slotsOf(args []string) (slots []uint16) {
	var list [][]byte
	for _, a := range args {
		list = append(list, []byte(a))
	}
	if row := k.ctx.Table.Lookup(list); row != nil && k.ctx.Table.CheckError(list) == "" {
		pos, _ := row.KeyPositions(list, nil)
		for _, i := range pos {
			slots = append(slots, ring.SlotOf(list[i]))
		}
	}
	return slots
}

// Random transactions commit or abort, and the replica applies nothing while they are in doubt.
func TestRandomTransactions(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 2))
	// no hashes or sets, whose order a rollback may change
	gen := oracle.NewGen(seed, oracle.Options{Families: []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Lists, oracle.Zsets, oracle.HLLs, oracle.Bits, oracle.Geo, oracle.Streams,
	}})
	k, log := newLogged(t)
	changed, undone := 0, 0
	for number := uint64(1); number <= 400; number++ {
		var commands [][]string
		var slots []uint16
		for range 1 + rng.IntN(4) {
			var args []string
			for _, a := range gen.Next() {
				args = append(args, string(a))
			}
			commands = append(commands, args)
			slots = append(slots, k.slotsOf(args)...)
		}
		slices.Sort(slots)
		slots = slices.Compact(slots)
		if len(slots) == 0 {
			continue
		}
		for _, slot := range slots {
			log.Withhold(slot)
		}
		before := contentsOf(k.replica)
		for _, args := range commands {
			k.do(command.RequestID{}, args...)
		}
		if n := k.pending(); n > 0 {
			t.Fatalf("%d frames leave while %q is under way", n, commands)
		}
		committed, prepared := rng.IntN(3) > 0, rng.IntN(4) > 0
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: number}, Request: writeid.ID{Origin: 7, Number: number, Low: 1}, Reply: fmt.Appendf(nil, "+%d", number)}
		for _, slot := range slots {
			tx.Locks = append(tx.Locks, txn.SlotLock{Slot: slot, Term: 1})
		}
		if prepared {
			for _, slot := range slots {
				log.Append(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(slot)})
			}
		}
		k.deliver(nil)
		if has := contentsOf(k.replica); !maps.Equal(has, before) {
			t.Fatalf("the replica has something of %.500q, which is in doubt", commands)
		}
		committed = committed && prepared
		for _, slot := range slots {
			switch {
			case committed:
				k.ctx.UndoLog.Commit(slot)
				log.Append(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
				continue
			default:
				k.ctx.UndoLog.Rollback(&k.ctx, slot)
				log.Discard(slot)
			}
			if prepared {
				log.Append(slot, txn.Entry{Kind: txn.EntryAbort, Txn: tx, Undo: true})
			}
		}
		k.deliver(nil)
		has := contentsOf(k.replica)
		if now := contentsOf(k.ctx.KS); !maps.Equal(has, now) {
			for at := range now {
				if has[at] != now[at] {
					t.Errorf("slot %d: the replica has of %.30q\n%.300s\nnot\n%.300s", at.slot, at.key, has[at], now[at])
				}
			}
			t.Fatalf("%.500q committed: %v. The replica has %d keys, and there are %d", commands, committed, len(has), len(now))
		}
		if !maps.Equal(has, before) {
			changed++
		} else if !committed {
			undone++
		}
		for _, of := range []*replication.DedupTable{k.opt.Dedup, &k.repl.dedup} {
			if reply, a := of.Lookup(tx.Request, slots[0]); (a == replication.Applied) != committed || committed && string(reply) != string(tx.Reply) {
				t.Fatalf("of a transaction that exists, %v, the reply is %q, %v", committed, reply, a)
			}
		}
		for _, slot := range slots {
			log.Append(slot, txn.Entry{Kind: txn.EntryForget, Txn: tx})
		}
		k.deliver(nil)
	}
	if changed < 50 || undone < 50 {
		t.Errorf("%d transactions have changed something, and %d were rolled back", changed, undone)
	}
	for slot := range uint16(store.Slots) {
		if !k.repl.NoTxnState(slot) || !k.opt.Positions.NoTxnState(slot) || k.repl.logAt(slot) != nil {
			t.Fatalf("something is left of transactions in slot %d", slot)
		}
	}
}

// Only a committed transaction triggers WATCH, and only for the keys that it changed.
func TestWatchedAmidTransaction(t *testing.T) {
	k, log := newLogged(t)
	slot := ring.SlotOf([]byte("{a}"))
	a, b := k.ctx.KS.Ref(slot, 0, []byte("{a}1")), k.ctx.KS.Ref(slot, 0, []byte("{a}2"))
	for number, committed := range []bool{false, true} {
		atA, atB, stamp := k.repl.Mark(a), k.repl.Mark(b), k.repl.StampOf(slot)
		log.Withhold(slot)
		k.do(command.RequestID{}, "SET", "{a}1", "v")
		if k.repl.StampOf(slot) == stamp {
			t.Error("a reader would not notice the change")
		}
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: uint64(number)}, Locks: []txn.SlotLock{{Slot: slot}}}
		log.Append(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(slot)})
		if committed {
			k.ctx.UndoLog.Commit(slot)
			log.Append(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		} else {
			k.ctx.UndoLog.Rollback(&k.ctx, slot)
			log.Discard(slot)
			log.Append(slot, txn.Entry{Kind: txn.EntryAbort, Txn: tx, Undo: true})
		}
		if k.repl.StampOf(slot) == stamp {
			t.Error("a reader would go on where the value was recreated")
		}
		if got := k.repl.Unchanged(a, atA); got == committed {
			t.Errorf("committed: %v; its key counts as unchanged: %v", committed, got)
		}
		if !k.repl.Unchanged(b, atB) {
			t.Errorf("committed: %v; another key counts as changed", committed)
		}
	}
}

// A log index counts as replicated once it is acknowledged, regardless of later entries.
func TestReplicatedIndex(t *testing.T) {
	k, log := newLogged(t)
	slot := ring.SlotOf([]byte("{a}"))
	if end := log.LastIndex(slot); end > log.ReplicatedIndex(slot) {
		t.Fatal("an idle slot has something that is not safe")
	}
	log.Withhold(slot)
	k.do(command.RequestID{}, "SET", "{a}1", "v")
	tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{Slot: slot}}}
	log.Append(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(slot)})
	part := log.LastIndex(slot)
	if log.ReplicatedIndex(slot) >= part || k.repl.Quiescent(slot) {
		t.Fatal("a part is safe that nobody has")
	}
	k.pending() // puts the prepare record in flight
	log.Append(slot, txn.Entry{Kind: txn.EntryAbort, Txn: &txn.Txn{ID: txn.ID{Origin: 1, Number: 2}, Locks: tx.Locks}})
	later := log.LastIndex(slot)
	p := k.taken
	k.taken = nil
	rest, out, err := k.receiver.Receive(p, nil, 0)
	if err != nil || len(rest) > 0 {
		t.Fatalf("%d bytes are left: %v", len(rest), err)
	}
	if _, err := k.sender.Receive(out, 0); err != nil {
		t.Fatal(err)
	}
	if safe := log.ReplicatedIndex(slot); safe < part || safe >= later {
		t.Errorf("up to %d is safe; the part ends at %d, and the rest at %d", safe, part, later)
	}
	k.deliver(nil)
	if log.ReplicatedIndex(slot) < later {
		t.Error("what was acknowledged is not safe")
	}
	if k.repl.Quiescent(slot) {
		t.Error("the slot may be handed over with an in-doubt record")
	}
	log.Append(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
	if safe, next := log.ReplicatedIndex(slot), log.LastIndex(slot); safe < later || log.ReplicatedIndex(slot) < later || log.ReplicatedIndex(slot) >= next {
		t.Errorf("up to %d, and then %d, is safe; %d was, and %d is not", safe, log.ReplicatedIndex(slot), later, next)
	}
}
