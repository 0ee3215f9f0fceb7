package users

import "testing"

func TestMerge(t *testing.T) {
	canonical := func(rules string) string {
		if rules == "" {
			return ""
		}
		return decode(rules).Text()
	}
	for _, tc := range []struct{ stored, old, now, merged, restricted string }{
		{"on >b", "on >a >b", "on >a >b >c", "on >b >c", "on >b"},
		{"off >a", "on >a", "on >b", "off >b", "off"},
		{"on >a >x", "on >a", "off >a", "off >a >x", "off >a >x"},
		{"on nopass", "on >a", "on >b", "on >b", "on"},
		{"on >x ~*", "", "on >a ~k", "on >a ~k", "on"},
		{"", "on >a", "on >a +get", "", ""},
		{"", "on >a", "on >a >b", "on >b", ""},
		{"~a ~x &c", "~a &c", "%R~a ~b", "%R~a ~x ~b", "%R~a ~x"},
		{"~*", "~a", "~a ~b", "~*", "~*"},
		{"(+get ~a) (+del ~x)", "(+get ~a)", "(+get ~b)", "(+del ~x) (+get ~b)", "(+del ~x)"},
		{"+@read -keys", "+@read", "+@all", "+@all -keys", "-keys"},
		{"+get +@write", "+get", "+get -del", "+get +@write -del", "+get +@write -del"},
		{"+get", "+get +set", "+get +set +del", "+get +del", "+get"},
		{"+set +get", "+get +set", "+set", "+set", "+set"},
		{"+@write -set", "-set +@write", "-set +@write +get", "+@write +get -set", "+@write -set"},
		{"+@all -@admin +acl -del", "+@all -@admin +acl", "+@all -@admin", "+@all -@admin -del", "+@all -@admin -del"},
	} {
		stored, old, now := canonical(tc.stored), canonical(tc.old), canonical(tc.now)
		if got := merge(stored, old, now); got != canonical(tc.merged) {
			t.Errorf("%q: merge returns %q", tc, got)
		}
		if got := restrict(stored, old, now); got != canonical(tc.restricted) {
			t.Errorf("%q: restrict returns %q", tc, got)
		}
	}
}
