package backup

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/replay"
)

// testSlot is that of the hash tag {b}.
const testSlot = 3300

// recording is a stream of a node that has testSlot.
type recording struct {
	positions replication.Positions
	bytes     []byte
}

func (r *recording) Reserve(n int) []byte {
	r.bytes = slices.Grow(r.bytes, n)
	return r.bytes[len(r.bytes):]
}
func (r *recording) Commit(n int) { r.bytes = r.bytes[:len(r.bytes)+n] }
func (r *recording) Fail(error)   {}

func newRecording(commands ...string) *recording {
	r := new(recording)
	recorder := r.positions.AddRecorder(r)
	recorder.BeginSlot(testSlot, 0, new(replication.DedupTable))
	recorder.EndSlot(testSlot)
	recorder.EndSnapshot()
	r.run(commands...)
	return r
}

func (r *recording) run(commands ...string) {
	for _, command := range commands {
		var args [][]byte
		for word := range strings.FieldsSeq(command) {
			args = append(args, []byte(word))
		}
		r.positions.Next(testSlot, 1)
		r.positions.RecordFrames(testSlot, replication.AppendEffect(nil, testSlot, 0, args, writeid.ID{}, nil), nil)
	}
}

// replayed spools streams in pieces, and returns the payloads that the first one has at an offset and a time.
func replayed(t *testing.T, scratch *replay.Keyspace, piece, offset int, now int64, streams ...[]byte) (map[string]string, error) {
	s, err := newSpool(tempDir{path: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for i, stream := range streams {
		w := s.newWriter(int64(1 + i))
		for p := range slices.Chunk(stream, piece) {
			if err := w.add(string(p)); err != nil {
				return nil, err
			}
		}
	}
	m := mark{stream: 1, offset: int64(offset)}
	m.slots.Add(testSlot)
	if err := s.replay(t.Context(), testSlot/partitionSlots, []mark{m}, scratch); err != nil {
		return nil, err
	}
	keys := map[string]string{}
	return keys, scratch.Dump(now, func(k replay.Key) error { keys[string(k.Name)] = string(k.Value); return nil })
}

func TestReplayEndsAtTheMark(t *testing.T) {
	scratch := replay.New()
	defer scratch.Close()
	primary := newRecording("SET {b}kept early PXAT 2000", "SET {b}expired 1 PXAT 500",
		"HSET {b}hash stays 1 goes 2", "HPEXPIREAT {b}hash 500 FIELDS 1 goes", "HSET {b}empty f 1", "HPEXPIREAT {b}empty 500 FIELDS 1 f")
	offset := len(primary.bytes)
	primary.run("SET {b}kept late", "SET {b}new 1")
	for _, piece := range []int{1, 7, 1 << 20} {
		keys, err := replayed(t, scratch, piece, offset, 1000, primary.bytes, newRecording("SET {b}stale 1").bytes)
		if hash := keys["{b}hash"]; err != nil || len(keys) != 2 || !strings.Contains(keys["{b}kept"], "early") ||
			!strings.Contains(hash, "stays") || strings.Contains(hash, "goes") {
			t.Errorf("in pieces of %d: %q, %v", piece, keys, err)
		}
	}
	if _, err := replayed(t, scratch, 1, 6, 1000, primary.bytes); err == nil || !strings.Contains(err.Error(), "incomplete") {
		t.Errorf("a mark inside the snapshot: %v", err)
	}
	if _, err := replayed(t, scratch, 1, 0, 0, []byte("\x01\x00\x00\x01\x01\xff\xff\xff\xff\x7f")); !errors.Is(err, replication.ErrRecord) {
		t.Errorf("a record over the limit: %v", err)
	}
}

// The families outside package command replicate these writes verbatim, so the replay needs their handlers.
func TestReplayAppliesEveryCommandFamily(t *testing.T) {
	scratch := replay.New()
	defer scratch.Close()
	stream := newRecording("SET {b}bitmap bat", "SETBIT {b}bitmap 7 1", "BITFIELD {b}bitmap SET u8 16 114",
		"GEOADD {b}geo 13.361389 38.115556 Palermo", "PFADD {b}hll a").bytes
	keys, err := replayed(t, scratch, len(stream), len(stream), 1, stream)
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"{b}bitmap": "car", "{b}geo": "Palermo", "{b}hll": "HYLL"} {
		if !strings.Contains(keys[key], want) {
			t.Errorf("%s is %q, which lacks %q", key, keys[key], want)
		}
	}
}

func TestMarksCoverEachSlotOnce(t *testing.T) {
	part := func(stream int64, from, to uint16) client.Value {
		var set slots.Set
		for slot := from; slot < to; slot++ {
			set.Add(slot)
		}
		return client.Value{Elems: []client.Value{{Str: "node"}, {Int: stream}, {Int: 9}, {Int: 100 - stream}, {Str: string(set.Append(nil))}}}
	}
	exec := func(parts ...client.Value) client.Value { return client.Value{Elems: []client.Value{{Elems: parts}}} }
	if point, err := parseMarks(exec(part(1, 0, 9), part(2, 9, slots.Count))); err != nil || point.now != 98 {
		t.Errorf("%v, %v", point, err)
	}
	for i, bad := range []client.Value{
		{},
		exec(), exec(client.Value{}), exec(part(1, 1, slots.Count)), exec(part(1, 0, 10), part(2, 9, slots.Count)),
		exec(part(1, 0, 9), part(1, 9, slots.Count)),
	} {
		if _, err := parseMarks(bad); !errors.Is(err, errReply) {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

// FuzzStream checks that no stream crashes the reader, and that the sizes of its pieces do not matter.
func FuzzStream(f *testing.F) {
	f.Add(newRecording().bytes, uint8(0))
	f.Add(newRecording("SET {b}s 1", "RPUSH {b}l a b", "HSET {b}h f v", "DEL {b}s").bytes, uint8(5))
	scratch := replay.New()
	defer scratch.Close()
	f.Fuzz(func(t *testing.T, stream []byte, piece uint8) {
		whole, wholeErr := replayed(t, scratch, 1+len(stream), len(stream), 1, stream)
		cut, cutErr := replayed(t, scratch, 1+int(piece), len(stream), 1, stream)
		if (wholeErr == nil) != (cutErr == nil) || !slices.Equal(slices.Sorted(maps.Keys(whole)), slices.Sorted(maps.Keys(cut))) {
			t.Fatalf("whole: %q, %v; in pieces: %q, %v", whole, wholeErr, cut, cutErr)
		}
	})
}
