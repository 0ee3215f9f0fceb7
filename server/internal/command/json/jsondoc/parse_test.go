package jsondoc

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
)

func parse(t testing.TB, text string) Parsed {
	t.Helper()
	v, err := new(Parser).Append(nil, []byte(text), ParseOptions{MaxSize: MaxSize})
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	return v
}

func textOf(v Value) string {
	p := Printer{Limit: math.MaxInt}
	p.Value(v)
	return string(p.B)
}

func arrayOf(n int, element string) string {
	return "[" + strings.Repeat(element+",", n-1) + element + "]"
}

func objectOf(n int, value string) string {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"%x":%s`, i, value)
	}
	return "{" + strings.Join(members, ",") + "}"
}

func nested(n int, text string) string { return strings.Repeat("[", n) + text + strings.Repeat("]", n) }

func checkCanonical(t *testing.T, v Value) {
	t.Helper()
	if text := textOf(v); !bytes.Equal(parse(t, text).Value, v) || len(text) > MaxTextRatio*len(v) {
		t.Fatalf("%s has the layout %x", text, v)
	}
}

func TestSizeRatio(t *testing.T) {
	worst := 0.0
	for _, element := range []string{"1", "0.5", `""`, "null", "[]", "{}", "[1]", `{"":1}`, nested(9, ""), `"` + strings.Repeat("x", 91) + `"`} {
		for _, n := range []int{1, 2, 16, 17, 33, 123, 129, 1000, 33_000} {
			if n*len(element) > 200_000 {
				continue
			}
			for _, text := range []string{arrayOf(n, element), objectOf(n, element), nested(MaxDepth-10, arrayOf(n, element))} {
				ratio := float64(len(parse(t, text).Value)-1) / float64(len(text)) // less the root's tag
				if worst = max(worst, ratio); ratio > 1.3 {
					t.Errorf("%d of %s in %.9s take %.2f times their text", n, element, text, ratio)
				}
			}
		}
	}
	t.Logf("highest ratio: %.3f", worst)
}

func TestParseLimits(t *testing.T) {
	if _, err := new(Parser).Append(nil, []byte(arrayOf(100, "1")), ParseOptions{MaxSize: 100}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("long text: %v", err)
	}
	if _, err := FromCBOR([]byte("\xd8\x40\x48abcdefgh"), 16); !errors.Is(err, ErrTooLarge) {
		t.Errorf("long typed array: %v", err)
	}
	if _, err := FromCBOR([]byte(strings.Repeat("\x81", MaxDepth)+"\x80"), MaxSize); !errors.Is(err, ErrTooDeep) {
		t.Errorf("deep CBOR: %v", err)
	}
}

func TestEqualIgnoresOrderOfWideObjects(t *testing.T) {
	members := strings.Trim(objectOf(2*maxScans, "1"), "{}")
	a := parse(t, "{"+members+`,"x":1}`).Value
	for first, want := range map[string]bool{`"x":1`: true, `"x":2`: false, `"y":1`: false} {
		if Equal(a, parse(t, "{"+first+","+members+"}").Value) != want {
			t.Errorf("with %s: want %v", first, want)
		}
	}
}

func FuzzText(f *testing.F) {
	for _, text := range []string{`{"a":[1,-0,2.50,1e-7,0.00001],"\u0061":"\n\u001f\ud83d\ude00","b":null}`, `"\\\u0001"`, "[true,]", objectOf(20, "false")} {
		f.Add([]byte(text), uint8(FP16))
	}
	f.Fuzz(func(t *testing.T, text []byte, precision uint8) {
		if v, err := new(Parser).Append(nil, text, ParseOptions{MaxSize, Precision(precision) % (FP64 + 1)}); err == nil {
			checkCanonical(t, v.Value)
		}
		v, err := new(Parser).Append(nil, text, ParseOptions{MaxSize: MaxSize})
		var got, want any
		valid := json.Unmarshal(text, &want) == nil && jsontext.Value(text).IsValid(allowDuplicateNames)
		if err != nil {
			if valid && !strings.HasPrefix(err.Error(), "recursion") {
				t.Fatal(err)
			}
			return
		}
		checkCanonical(t, v.Value)
		if json.Unmarshal([]byte(textOf(v.Value)), &got); !valid || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
		if s, ok := want.(string); ok && (string(v.Value.Content()) != s || v.Value.ContentLen() != len(s)) {
			t.Fatalf("content %q, want %q", v.Value.Content(), s)
		}
	})
}

func FuzzCBOR(f *testing.F) {
	for _, data := range []string{"\xa2\x61a\x83\x01\x20\xf6\x61a\xf9\x3e\x00", "\xd8\x4d\x44\x01\x00\xff\xff", "\xda\x00\x01\x00\x00\x42\xc0\x3f"} {
		f.Add([]byte(data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if v, err := FromCBOR(data, MaxSize); err == nil {
			checkCanonical(t, v)
		}
	})
}

func BenchmarkText(b *testing.B) {
	text := arrayOf(1000, `{"id":123456,"name":"Ada Lovelace","score":12.75,"tags":["new","paid"],"active":true,"note":null}`)
	in, doc := []byte(text), parse(b, text)
	b.Run("parse", func(b *testing.B) {
		var p Parser
		b.SetBytes(int64(len(in)))
		for b.Loop() {
			doc, _ = p.Append(doc.Value[:0], in, ParseOptions{MaxSize: MaxSize})
		}
	})
	b.Run("print", func(b *testing.B) {
		p := Printer{Limit: math.MaxInt}
		b.SetBytes(int64(len(in)))
		for b.Loop() {
			p.B = p.B[:0]
			p.Value(doc.Value)
		}
	})
}
