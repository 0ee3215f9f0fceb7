package digest

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/rdb"
)

// Strings with the elements "a" and 7.
const (
	ziplist  = "\x10\x10\x00\x00\x00\x0d\x00\x00\x00\x02\x00\x00\x01a\x03\xf8\xff"
	listpack = "\x0c\x0c\x00\x00\x00\x02\x00\x81a\x02\x07\x01\xff"
	zipmap   = "\x09\x01\x01a\x01\x027..\xff"

	withExpiry = "\x0e\x0e\x00\x00\x00\x03\x00\x81a\x02\x07\x01\x09\x01\xff" // and 9
	time9      = "\x09\x00\x00\x00\x00\x00\x00\x00"
)

// values lists the encodings of distinct values, including those that no server of the other tests writes.
var values = []map[rdb.Type]string{
	{rdb.TypeString: "\x017"},
	{rdb.TypeString: "\x12" + hllSparse + time9 + "\x7f\xff"},
	{rdb.TypeString: "\x12" + hllSparse + time9 + "\x7f\xfe"}, // one register short
	{rdb.TypeList: "\x02\x01a\x017", rdb.TypeListZiplist: ziplist, rdb.TypeListQuicklist: "\x01" + ziplist, rdb.TypeListQuicklist2: "\x01\x02" + listpack},
	{rdb.TypeList: "\x02\x017\x01a", rdb.TypeListQuicklist2: "\x02\x01\xc0\x07\x01\x01a"},
	{rdb.TypeSet: "\x02\x017\x01a", rdb.TypeSetListpack: listpack},
	{rdb.TypeSet: "\x01\x02-2", rdb.TypeSetIntset: "\x0a\x02\x00\x00\x00\x01\x00\x00\x00\xfe\xff"},
	{rdb.TypeZset: "\x01\x01a\x037.0", rdb.TypeZset2: "\x01\x01a\x00\x00\x00\x00\x00\x00\x1c\x40", rdb.TypeZsetZiplist: ziplist, rdb.TypeZsetListpack: listpack},
	{rdb.TypeZset: "\x01\x01a\x010", rdb.TypeZset2: "\x01\x01a\x00\x00\x00\x00\x00\x00\x00\x80"},
	{rdb.TypeHash: "\x01\x01a\x017", rdb.TypeHashZipmap: zipmap, rdb.TypeHashZiplist: ziplist, rdb.TypeHashListpack: listpack},
	{
		rdb.TypeHashMetadataPreGA: "\x01\x09\x01a\x017", rdb.TypeHashMetadata: time9 + "\x01\x01\x01a\x017",
		rdb.TypeHashListpackExPreGA: withExpiry, rdb.TypeHashListpackEx: time9 + withExpiry,
	},
	{
		rdb.TypeStreamListpacks:  "\x00\x00\x05\x01" + "\x01\x01g\x05\x01\x00\x00",
		rdb.TypeStreamListpacks2: "\x00\x00\x05\x01\x00\x00\x05\x01\x03" + "\x01\x01g\x05\x01\x03\x00\x00",
	},
}

func payload(t rdb.Type, body string) []byte {
	return rdb.AppendFooter(slices.Concat([]byte{byte(t)}, []byte(body)), 0)
}

func TestEncodings(t *testing.T) {
	seen := map[*Digest]int{}
	for i, encodings := range values {
		for code, body := range encodings {
			d, err := Of(payload(code, body))
			if err != nil {
				t.Fatalf("value %d as type %d: %v", i, code, err)
			}
			for other, j := range seen {
				if _, differ := Compare(&d, other, 0); (differ || d.Type != other.Type) != (i != j) {
					t.Errorf("value %d as type %d, and value %d: differ = %v", i, code, j, differ)
				}
			}
			seen[&d] = i
			for n := range len(body) {
				if _, err := Of(payload(code, body[:n])); err == nil {
					t.Errorf("value %d as type %d: accepted its first %d bytes", i, code, n)
				}
			}
		}
	}
}

func TestZiplistElements(t *testing.T) {
	long := strings.Repeat("x", 3*maxTextBytes)
	for encoded, text := range map[string]string{
		"\x00\xfe\xfe": "-2", "\x00\xc0\xfe\xff": "-2", "\x00\xf0\xfe\xff\xff": "-2", "\x00\xd0\xfe\xff\xff\xff": "-2",
		"\x00\xe0" + time9: "9", "\x00\xf1": "0", "\xfe\x00\x01\x00\x00\xfd": "12",
		"\x00\x41\x02" + long[:258]: long[:258], "\x00\x80\x00\x03\x00\x00" + long: long,
	} {
		got, err := Of(payload(rdb.TypeListZiplist, string(rdb.AppendString(nil, []byte(ziplist[1:11]+encoded+"\xff")))))
		for other, wantDiffer := range map[string]bool{text: false, text[:len(text)-1] + "y": true, "y" + text[1:]: true} {
			want, _ := Of(payload(rdb.TypeList, string(rdb.AppendString([]byte{1}, []byte(other)))))
			if _, differ := Compare(&got, &want, 0); err != nil || differ != wantDiffer {
				t.Errorf("%.20q and %.20q: differ = %t, %v", encoded, other, differ, err)
			}
		}
	}
}

func FuzzOf(f *testing.F) {
	for _, encodings := range values {
		for code, body := range encodings {
			f.Add(byte(code), body)
		}
	}
	f.Fuzz(func(t *testing.T, code byte, body string) {
		if d, err := Of(payload(rdb.Type(code), body)); err == nil {
			if _, err := Of(payload(rdb.Type(code), body+"x")); err == nil || d.Type == "" {
				t.Errorf("type %q; with a trailing byte: %v", d.Type, err)
			}
		}
	})
}

// Which fields a digest keeps individually depends on their order.
func TestManyFieldTTLs(t *testing.T) {
	const fields = 3 * maxVolatile
	var a, b Digest
	for i := range int64(fields) {
		a.addField(uint64(i), 0, started+i)
		if j := fields - 1 - i; j > 9000 { // the others have expired
			b.addField(uint64(j), 0, started+j)
		}
	}
	for now, want := range map[int64]bool{8000: true, 9001: false, 100_001: false} {
		if _, differ := Compare(&a, &b, started+now); differ != want {
			t.Errorf("after %d ms: differ = %v", now, differ)
		}
	}
	a.addField(1, 1, started+1e9)
	b.addField(1, 1, started+1e9+1)
	if aspect, _ := Compare(&a, &b, started+9001); aspect != FieldTTLs || a.Bytes() > 2<<20 {
		t.Errorf("the %s differ; %d bytes", aspect, a.Bytes())
	}
}
