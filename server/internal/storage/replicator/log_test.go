package replicator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/oracle"
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// newLogged returns a primary and a replica with transaction support.
func newLogged(t testing.TB) (*copiedKeyspace, *Log) {
	k := newCopiedKeyspace(t, 1<<30)
	k.copies.node.Cluster, k.copies.node.Transactions = levelled{level: 6}, 6
	k.ctx.UndoLog = new(command.UndoLog)
	return k, k.copies.Log()
}

func (k *copiedKeyspace) slotsOf(args []string) (slots []uint16) {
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
func TestRandomParts(t *testing.T) {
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
			log.Hold(slot)
		}
		before := contentsOf(k.replica)
		for _, args := range commands {
			k.do(command.RequestID{}, args...)
		}
		if n := k.pending(); n > 0 {
			t.Fatalf("%d frames leave while %q is under way", n, commands)
		}
		exists, saved := rng.IntN(3) > 0, rng.IntN(4) > 0
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: number}, Request: writeid.ID{Origin: 7, Number: number, Low: 1}, Reply: fmt.Appendf(nil, "+%d", number)}
		for _, slot := range slots {
			tx.Places = append(tx.Places, txn.Place{Slot: slot, Term: 1})
		}
		if saved {
			for _, slot := range slots {
				log.Append(slot, txn.Entry{Kind: txn.Part, Txn: tx, Data: log.Held(slot)})
			}
		}
		k.deliver(nil)
		if has := contentsOf(k.replica); !maps.Equal(has, before) {
			t.Fatalf("the replica has something of %.500q, which is in doubt", commands)
		}
		exists = exists && saved
		for _, slot := range slots {
			switch {
			case exists:
				k.ctx.UndoLog.Commit(slot)
				log.Append(slot, txn.Entry{Kind: txn.Exists, Txn: tx})
				continue
			default:
				k.ctx.UndoLog.Rollback(&k.ctx, slot)
				log.Drop(slot)
			}
			if saved {
				log.Append(slot, txn.Entry{Kind: txn.Never, Txn: tx, Undo: true})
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
			t.Fatalf("%.500q committed: %v. The replica has %d keys, and there are %d", commands, exists, len(has), len(now))
		}
		if !maps.Equal(has, before) {
			changed++
		} else if !exists {
			undone++
		}
		for _, of := range []*replication.Requests{k.opt.Requests, &k.copies.requests} {
			if reply, a := of.Reply(tx.Request, slots[0]); (a == replication.Applied) != exists || exists && string(reply) != string(tx.Reply) {
				t.Fatalf("of a transaction that exists, %v, the reply is %q, %v", exists, reply, a)
			}
		}
		for _, slot := range slots {
			log.Append(slot, txn.Entry{Kind: txn.Forget, Txn: tx})
		}
		k.deliver(nil)
	}
	if changed < 50 || undone < 50 {
		t.Errorf("%d transactions have changed something, and %d were rolled back", changed, undone)
	}
	for slot := range uint16(store.Slots) {
		if !k.copies.Plain(slot) || !k.opt.Positions.Plain(slot) || k.copies.logAt(slot) != nil {
			t.Fatalf("something is left of transactions in slot %d", slot)
		}
	}
}

// Only a committed transaction triggers WATCH, and only for the keys that it changed.
func TestWatchedAmidTransaction(t *testing.T) {
	k, log := newLogged(t)
	slot := ring.SlotOf([]byte("{a}"))
	a, b := k.ctx.KS.Ref(slot, 0, []byte("{a}1")), k.ctx.KS.Ref(slot, 0, []byte("{a}2"))
	for number, exists := range []bool{false, true} {
		atA, atB, stamp := k.copies.Mark(a), k.copies.Mark(b), k.copies.StampOf(slot)
		log.Hold(slot)
		k.do(command.RequestID{}, "SET", "{a}1", "v")
		if k.copies.StampOf(slot) == stamp {
			t.Error("a reader would not notice the change")
		}
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: uint64(number)}, Places: []txn.Place{{Slot: slot}}}
		log.Append(slot, txn.Entry{Kind: txn.Part, Txn: tx, Data: log.Held(slot)})
		if exists {
			k.ctx.UndoLog.Commit(slot)
			log.Append(slot, txn.Entry{Kind: txn.Exists, Txn: tx})
		} else {
			k.ctx.UndoLog.Rollback(&k.ctx, slot)
			log.Drop(slot)
			log.Append(slot, txn.Entry{Kind: txn.Never, Txn: tx, Undo: true})
		}
		if k.copies.StampOf(slot) == stamp {
			t.Error("a reader would go on where the value was recreated")
		}
		if got := k.copies.Unchanged(a, atA); got == exists {
			t.Errorf("committed: %v; its key counts as unchanged: %v", exists, got)
		}
		if !k.copies.Unchanged(b, atB) {
			t.Errorf("committed: %v; another key counts as changed", exists)
		}
	}
}

// A log index counts as replicated once it is acknowledged, regardless of later entries.
func TestSafe(t *testing.T) {
	k, log := newLogged(t)
	slot := ring.SlotOf([]byte("{a}"))
	if end := log.End(slot); end > log.Safe(slot) {
		t.Fatal("an idle slot has something that is not safe")
	}
	log.Hold(slot)
	k.do(command.RequestID{}, "SET", "{a}1", "v")
	tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Places: []txn.Place{{Slot: slot}}}
	log.Append(slot, txn.Entry{Kind: txn.Part, Txn: tx, Data: log.Held(slot)})
	part := log.End(slot)
	if log.Safe(slot) >= part || k.copies.Quiet(slot) {
		t.Fatal("a part is safe that nobody has")
	}
	k.pending() // puts the prepare record in flight
	log.Append(slot, txn.Entry{Kind: txn.Never, Txn: &txn.Txn{ID: txn.ID{Origin: 1, Number: 2}, Places: tx.Places}})
	later := log.End(slot)
	p := k.taken
	k.taken = nil
	rest, out, err := k.receiver.Receive(p, nil, 0)
	if err != nil || len(rest) > 0 {
		t.Fatalf("%d bytes are left: %v", len(rest), err)
	}
	if _, err := k.sender.Receive(out, 0); err != nil {
		t.Fatal(err)
	}
	if safe := log.Safe(slot); safe < part || safe >= later {
		t.Errorf("up to %d is safe; the part ends at %d, and the rest at %d", safe, part, later)
	}
	k.deliver(nil)
	if log.Safe(slot) < later {
		t.Error("what was acknowledged is not safe")
	}
	if k.copies.Quiet(slot) {
		t.Error("the slot may be handed over with an in-doubt record")
	}
	log.Append(slot, txn.Entry{Kind: txn.Exists, Txn: tx})
	if safe, next := log.Safe(slot), log.End(slot); safe < later || log.Safe(slot) < later || log.Safe(slot) >= next {
		t.Errorf("up to %d, and then %d, is safe; %d was, and %d is not", safe, log.Safe(slot), later, next)
	}
}
