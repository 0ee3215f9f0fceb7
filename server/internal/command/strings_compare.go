package command

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"

	"github.com/zeebo/xxh3"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Compare-and-set and compare-and-delete. Replicas get a plain SET or DEL, and never evaluate a condition.

const compareNote = "Comparing the value needs the ACL permission to read the key."

func stringCompareRows() []*Row {
	return []*Row{
		{
			Name: "delex", Arity: -2, Flags: Write | FreesMemory | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "8.4.0", Complexity: "O(N) for N bytes compared or hashed",
			Summary: "Deletes a key, optionally depending on its value or digest.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyDelete|KeyVariableFlags, 1).WithFlagsFor(delexKeyFlags)},
			Params:  []Param{KeyParam("key", 0), OneOf("condition", comparisonParams("")...).Opt()},
			Note:    compareNote, Needs: Always(feature.Redis8), Fn: stringDelex,
		},
		{
			Name: "delifeq", Arity: 3, Flags: Write | FreesMemory | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "9.0.0", Complexity: "O(N) for N bytes compared",
			Summary: "Deletes a key if it has the given value.",
			Specs:   []KeySpec{OneKeySpec(KeyRM|KeyDelete|KeyCompared, 1)},
			Params:  []Param{KeyParam("key", 0), StrParam("value")},
			Note:    "From Valkey. " + compareNote, Needs: Always(feature.Redis8), Fn: stringDelifeq,
		},
		{
			Name: "digest", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "8.4.0", Complexity: "O(N) for N bytes",
			Summary: "Hashes a string with XXH3, for `IFDEQ` and `IFDNE`.",
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params:  []Param{KeyParam("key", 0)},
			Needs:   Always(feature.Redis8), Fn: stringDigest,
		},
	}
}

func comparisonParams(since string) []Param {
	return []Param{
		StrParam("ifeq-value").WithToken("IFEQ").AddedIn(since),
		StrParam("ifne-value").WithToken("IFNE").AddedIn(since),
		IntParam("ifdeq-digest").WithToken("IFDEQ").AddedIn(since),
		IntParam("ifdne-digest").WithToken("IFDNE").AddedIn(since),
	}
}

// compareValue evaluates a comparison with an existing item. ok is false after an error reply.
func compareValue(c *Ctx, w WriteCondition, it store.Item, operand []byte) (holds, ok bool) {
	switch {
	case RejectWrongType(c, it, store.TypeString):
		return false, false
	case w == IfEqual || w == IfNotEqual:
		return bytes.Equal(it.Value(), operand) == (w == IfEqual), true
	case len(operand) != digestLen:
		c.Out.Error("ERR must be exactly 16 hexadecimal characters")
		return false, false
	}
	digest := valueDigest(it.Value())
	return bytes.EqualFold(digest[:], operand) == (w == IfDigestEqual), true
}

const digestLen = 16 // hexadecimal digits

func valueDigest(val []byte) (digits [digestLen]byte) {
	var sum [digestLen / 2]byte
	binary.BigEndian.PutUint64(sum[:], xxh3.Hash(val))
	hex.Encode(digits[:], sum[:])
	return digits
}

func stringDigest(c *Ctx) {
	switch it := c.LookupRead(c.Ref(1)); {
	case !it.Exists():
		c.Out.Null()
	case !RejectWrongType(c, it, store.TypeString):
		digest := valueDigest(it.Value())
		c.Out.Bulk(digest[:])
	}
}

func stringDelex(c *Ctx) {
	r := c.Ref(1)
	if len(c.Args) == 2 {
		deleteIf(c, r, c.LookupWrite(r), Unconditional)
		return
	}
	if len(c.Args) != 4 {
		ReplyWrongArity(c)
		return
	}
	switch it, cond := c.LookupRead(r), ConditionOption(c.Args[2]); {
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

func stringDelifeq(c *Ctx) {
	r := c.Ref(1)
	deleteIf(c, r, c.LookupWrite(r), IfEqual)
}

// deleteIf deletes the item if it meets cond, whose operand is the last argument. It replies with the number deleted.
func deleteIf(c *Ctx, r store.Ref, it store.Item, cond WriteCondition) {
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
	NotifyDel(c, r)
	c.Out.Int(1)
}

func delexKeyFlags(args [][]byte) KeyFlag {
	if len(args) > 2 && ConditionOption(args[2]).Compares() {
		return KeyRW | KeyDelete | KeyCompared
	}
	return KeyRM | KeyDelete
}
