package tidy

import "testing"

func TestErrorPrefixes(t *testing.T) {
	source := map[string]string{
		"bus/a.go": `package bus
var a = errors.New("bus: closed")
var b = wrap(fmt.Errorf("bus: "+name+": %w", a))
var c, d, e = errors.New("bus address missing"), errors.New("bus: on the wire"), errors.New(name)
func f() { panic(errors.New("bus: bug")) }
`,
		"bus/a_test.go": `package bus; var g = errors.New("bus: reworded")`,
	}
	want(
		t, ErrorPrefixes(tree(t, source), []string{"bus: on the wire", "bus: reworded"}),
		`bus/a.go:2: remove the prefix "bus:"`,
		`bus/a.go:3: remove the prefix "bus:"`,
		".: restore the error that released versions match: bus: reworded",
	)
}
