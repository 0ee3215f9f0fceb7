package replicator

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
	"github.com/ringcache/ringcache/server/resp"
)

// readReply returns the reply to "DB COMMAND ARG...".
func readReply(rep *Replicator, line string) string {
	words := bytes.Fields([]byte(line))
	c := command.Ctx{Env: command.Env{KS: rep.host.Keyspace, SlotOf: ring.SlotOf, Table: rep.host.Table}}
	c.DB, _ = strconv.Atoi(string(words[0]))
	c.Args, c.Out = words[1:], resp.Writer{Proto: 2}
	row := c.Table.Lookup(c.Args)
	pos, _ := row.KeyPositions(c.Args, nil)
	c.Slot = ring.SlotOf(c.Args[pos[0]])
	c.Execute(row)
	return string(c.Out.B)
}

// Every release must load the journal in testdata, which has format version 1. Never write that file again.
//
// The archive has the journal's directory, and expected.txt with a database, a command and its quoted reply on each
// line. The journal has a snapshot with every type, later writes, and a transaction in doubt.
func TestLoadVersion1(t *testing.T) {
	archive, err := zip.OpenReader("testdata/journal-v1.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	files, disk := map[string][]byte{}, faultfs.New(1)
	for _, f := range archive.File {
		if files[f.Name], err = fs.ReadFile(archive, f.Name); err != nil {
			t.Fatal(err)
		}
	}
	disk.SetFiles(files)
	j, err := journal.Open(journal.Options{FS: disk.Mount(), Node: "node", Incarnation: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer j.Close(t.Context())
	rep := emptyLike(newSyncPair(t).from)
	loader := rep.NewLoader(2, nil)
	torn, err := j.Replay(func(records []byte, _ int64) error { return loader.Load(records) })
	if failed := loader.Finish(); torn != 0 || err != nil || failed != nil {
		t.Fatalf("%d bytes are torn: %v, %v", torn, err, failed)
	}
	for line := range strings.Lines(string(files["expected.txt"])) {
		call, want, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if got := fmt.Sprintf("%q", readReply(rep, call)); got != want {
			t.Errorf("%s: got %.300s, want %.300s", call, got, want)
		}
	}
	slot := ring.SlotOf([]byte("doubt"))
	for other := range uint16(ring.Slots) {
		if !rep.SlotOffer(other).Whole || rep.positions.Busy(other) != (other == slot) {
			t.Fatalf("slot %d is %+v; in doubt: %v", other, rep.SlotOffer(other), rep.positions.Busy(other))
		}
	}
	state := rep.positions.Promote(slot, 0)
	if len(state.Tail) != 1 || string(state.Tail[0].Txn.Reply) != "+2" || state.Outcomes.Len() != 1 || rep.SlotOffer(slot).Seq != 3 {
		t.Fatalf("the slot in doubt is %+v, with %+v", rep.SlotOffer(slot), state)
	}
	if reply, ok := rep.Log().LookupReply(ring.SlotOf([]byte("counter")), writeid.ID{Origin: 7, Number: 1}); !ok || string(reply) != ":42\r\n" {
		t.Errorf("the dedup record is %q", reply)
	}
	if err := rep.Log().Redo(&newTarget(rep).ctx, slot, state.Tail[0].Data); err != nil || readReply(rep, "0 GET doubt") != "$1\r\n2\r\n" {
		t.Errorf("after the commit, the key is %q: %v", readReply(rep, "0 GET doubt"), err)
	}
}
