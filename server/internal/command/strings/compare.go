package strings

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Compare-and-set and compare-and-delete. Replicas get a plain SET or DEL, and never evaluate a condition.

const compareNote = "Comparing the value needs the ACL permission to read the key."

func compareRows() []*command.Row {
	return []*command.Row{
		{
			Name: "delex", Arity: -2, Flags: command.Write | command.FreesMemory | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"string"},
			Group: "string", Since: "8.4.0", Complexity: "O(N) for N bytes compared or hashed",
			Summary: "Deletes a key, optionally depending on its value or digest.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete|command.KeyVariableFlags, 1).WithFlagsFor(delexKeyFlags)},
			Params:  []command.Param{command.KeyParam("key", 0), command.OneOf("condition", comparisonParams("")...).Opt()},
			Note:    compareNote, Needs: command.Always(feature.Redis8), Fn: delex,
		},
		{
			Name: "delifeq", Arity: 3, Flags: command.Write | command.FreesMemory | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"string"},
			Group: "string", Since: "9.0.0", Complexity: "O(N) for N bytes compared",
			Summary: "Deletes a key if it has the given value.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRM|command.KeyDelete|command.KeyCompared, 1)},
			Params:  []command.Param{command.KeyParam("key", 0), command.StrParam("value")},
			Note:    "From Valkey. " + compareNote, Needs: command.Always(feature.Redis8), Fn: delifeq,
		},
		{
			Name: "digest", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "8.4.0", Complexity: "O(N) for N bytes",
			Summary: "Hashes a string with XXH3, for `IFDEQ` and `IFDNE`.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params:  []command.Param{command.KeyParam("key", 0)},
			Needs:   command.Always(feature.Redis8), Fn: digest,
		},
	}
}

func comparisonParams(since string) []command.Param {
	return []command.Param{
		command.StrParam("ifeq-value").WithToken("IFEQ").AddedIn(since),
		command.StrParam("ifne-value").WithToken("IFNE").AddedIn(since),
		command.IntParam("ifdeq-digest").WithToken("IFDEQ").AddedIn(since),
		command.IntParam("ifdne-digest").WithToken("IFDNE").AddedIn(since),
	}
}

// compareValue evaluates a comparison with an existing item. ok is false after an error reply.
func compareValue(c *command.Ctx, w command.WriteCondition, it store.Item, operand []byte) (holds, ok bool) {
	switch {
	case command.RejectWrongType(c, it, store.TypeString):
		return false, false
	case w == command.IfEqual || w == command.IfNotEqual:
		return bytes.Equal(it.Value(), operand) == (w == command.IfEqual), true
	case len(operand) != digestLen:
		c.Out.Error("ERR must be exactly 16 hexadecimal characters")
		return false, false
	}
	digest := valueDigest(it.Value())
	return bytes.EqualFold(digest[:], operand) == (w == command.IfDigestEqual), true
}

const digestLen = 16 // hexadecimal digits

func valueDigest(val []byte) (digits [digestLen]byte) {
	var sum [digestLen / 2]byte
	binary.BigEndian.PutUint64(sum[:], xxh3.Hash(val))
	hex.Encode(digits[:], sum[:])
	return digits
}

func digest(c *command.Ctx) {
	switch it := c.LookupRead(c.Ref(1)); {
	case !it.Exists():
		c.Out.Null()
	case !command.RejectWrongType(c, it, store.TypeString):
		digest := valueDigest(it.Value())
		c.Out.Bulk(digest[:])
	}
}

func delex(c *command.Ctx) {
	r := c.Ref(1)
	if len(c.Args) == 2 {
		deleteIf(c, r, c.LookupWrite(r), command.Unconditional)
		return
	}
	if len(c.Args) != 4 {
		command.ReplyWrongArity(c)
		return
	}
	switch it, cond := c.LookupRead(r), command.ConditionOption(c.Args[2]); {
	case !it.Exists():
		c.Out.Int(0)
	case it.Type() != store.TypeString:
		c.Out.Error("ERR Key should be of string type if conditions are specified")
	case !cond.Compares():
		c.Out.Error("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
	default:
		deleteIf(c, r, it, cond)
	}
}

func delifeq(c *command.Ctx) {
	r := c.Ref(1)
	deleteIf(c, r, c.LookupWrite(r), command.IfEqual)
}

// deleteIf deletes the item if it meets cond, whose operand is the last argument. It replies with the number deleted.
func deleteIf(c *command.Ctx, r store.Ref, it store.Item, cond command.WriteCondition) {
	holds := it.Exists()
	if holds && cond.Compares() {
		var ok bool
		if holds, ok = compareValue(c, cond, it, c.Args[len(c.Args)-1]); !ok {
			return
		}
	}
	if !holds {
		c.Out.Int(0)
		return
	}
	c.ReplicateByValue()
	c.Del(r, it)
	command.NotifyDel(c, r)
	c.Out.Int(1)
}

func delexKeyFlags(args [][]byte) command.KeyFlag {
	if len(args) > 2 && command.ConditionOption(args[2]).Compares() {
		return command.KeyRW | command.KeyDelete | command.KeyCompared
	}
	return command.KeyRM | command.KeyDelete
}
