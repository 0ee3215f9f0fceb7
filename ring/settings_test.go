package ring

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestSettingsInMap(t *testing.T) {
	a, b := Setting{"a", "", "x"}, Setting{"b", "two words", ""}
	p, err := EncodeChanges([]Change{SetSetting{b}, SetSetting{Setting{"a", "first", ""}}, SetAgreed{Agreed{1, 1}}})
	if err != nil {
		t.Fatal(err)
	}
	changes, err := DecodeChanges(p)
	if err != nil {
		t.Fatal(err)
	}
	old, err := NewMap().Apply(changes...)
	if err != nil {
		t.Fatal(err)
	}
	m, err := old.Apply(SetSetting{a})
	if s, _ := old.Setting("a"); err != nil || s.Value != "first" {
		t.Fatalf("the older map has %v: %v", s, err)
	}
	p, _ = m.MarshalBinary()
	if got, err := UnmarshalMap(p); err != nil || !slices.Equal(got.Settings, []Setting{a, b}) || *got.Agreed != *m.Agreed {
		t.Fatalf("the map has changed on its way: %v", err)
	}
	for n := range p {
		if _, err := UnmarshalMap(p[:n]); err == nil {
			t.Errorf("%d of %d bytes are a map", n, len(p))
		}
	}
}

func TestBoundsOfSettings(t *testing.T) {
	for _, s := range []Setting{{}, {Name: "a b"}, {Name: "a", Value: strings.Repeat("v", MaxSettingValue+1)}} {
		if _, err := NewMap().Apply(SetSetting{s}); err == nil {
			t.Errorf("a map takes %.20q", s)
		}
		if _, err := EncodeChanges([]Change{SetSetting{s}}); err == nil {
			t.Errorf("a batch takes %.20q", s)
		}
	}
	var many []Change
	for i := range MaxSettings + 1 {
		many = append(many, SetSetting{Setting{Name: strconv.Itoa(i)}})
	}
	if _, err := NewMap().Apply(many[:MaxSettings]...); err != nil {
		t.Error(err)
	}
	if _, err := NewMap().Apply(many...); err == nil {
		t.Error("a map takes too many settings")
	}
}
