package jsondoc

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// node is the model of a value.
type node struct {
	name     string // unused in an array
	text     string // of a scalar, or the brackets of a container
	children []*node
	removed  bool
}

func (n *node) isContainer() bool { return n.text == "[]" || n.text == "{}" }

func (n *node) prune() {
	removed := slices.DeleteFunc(slices.Clone(n.children), func(c *node) bool { return !c.removed || n.text != "{}" })
	slices.SortFunc(removed, func(a, b *node) int { return strings.Compare(a.name, b.name) })
	for _, c := range removed {
		last := len(n.children) - 1
		n.children[slices.Index(n.children, c)] = n.children[last]
		n.children = n.children[:last]
	}
	n.children = slices.DeleteFunc(n.children, func(c *node) bool { return c.removed })
}

func (n *node) String() string {
	if !n.isContainer() {
		return n.text
	}
	n.prune()
	parts := make([]string, len(n.children))
	for i, c := range n.children {
		if parts[i] = c.String(); n.text == "{}" {
			parts[i] = `"` + c.name + `":` + parts[i]
		}
	}
	return n.text[:1] + strings.Join(parts, ",") + n.text[1:]
}

// randomNode chooses sizes around those at which the layout changes.
func randomNode(r *rand.Rand, depth int) *node {
	n := &node{name: fmt.Sprint(r.Uint64()), text: []string{"[]", "{}", "1", "22", "true", `""`}[r.IntN(6)]}
	switch {
	case n.text == `""` && r.IntN(80) == 0:
		n.text = `"` + strings.Repeat("x", 64_000) + `"`
	case n.text == `""`:
		n.text = `"` + strings.Repeat("x", r.IntN(maxShortString+9)) + `"`
	case n.isContainer() && depth > 0:
		for range r.IntN(3)*stride + r.IntN(3) {
			n.children = append(n.children, randomNode(r, r.IntN(depth)))
		}
	}
	return n
}

// randomMatch walks down the model and the document together.
func randomMatch(r *rand.Rand, n *node, v Value) (*node, Value) {
	for len(n.children) > 0 && r.IntN(3) > 0 {
		i := r.IntN(len(n.children))
		if n = n.children[i]; v.Kind() == Array {
			v = v.Element(i)
		} else {
			v = v.Member([]byte(n.name))
		}
	}
	return n, v
}

// randomEdit changes n, and returns the same change of v.
func randomEdit(t *testing.T, r *rand.Rand, e *Editor, n *node, v Value, isRoot bool) Edit {
	n.prune()
	fresh := randomNode(r, 1)
	value, from := parse(t, fresh.String()), r.IntN(len(n.children)+1)
	to := min(from+r.IntN(4)*r.IntN(8), len(n.children))
	switch choice := r.IntN(8); {
	case choice == 0 && !isRoot:
		n.removed = true
		return Remove(v)
	case choice < 5 && v.Kind() == String:
		n.text = n.text[:len(n.text)-1] + `0123456789"`
		return Concat(v, AppendString(nil, []byte("0123456789")))
	case !n.isContainer(), choice == 1 && !isRoot:
		n.text, n.children = fresh.text, fresh.children
		return Replace(v, value)
	case choice == 2:
		n.children = slices.Delete(n.children, from, to)
		return Cut(v, from, to)
	case v.Kind() == Object:
		n.children = append(n.children, fresh)
		return e.AddMember(v, []byte(fresh.name), value)
	case choice == 3:
		n.children = n.children[from:to]
		return e.Trim(v, from, to)
	}
	added := []*node{fresh}
	for range r.IntN(2) * r.IntN(3*stride) {
		added, value.Value = append(added, &node{text: "7"}), AppendInt(value.Value, 7)
	}
	n.children = slices.Insert(n.children, from, added...)
	return Insert(v, from, value, len(added))
}

func TestEditsMatchModel(t *testing.T) {
	r, e := testenv.Rand(t), new(Editor)
	for range testenv.Iterations(5000, 40) {
		root := randomNode(r, 2)
		stored := Buffer(parse(t, root.String()).Value)
		for range 40 {
			doc := Value(stored)
			var nodes []*node
			var matches []Offset
			for range 1 + r.IntN(2)*r.IntN(5) {
				n, v := randomMatch(r, root, doc)
				nodes, matches = append(nodes, n), append(matches, doc.OffsetOf(v))
			}
			size, err := e.Plan(doc, matches, MaxSize, func(i int, v Value) (Edit, error) {
				return randomEdit(t, r, e, nodes[i], v, nodes[i] == root), nil
			})
			if err != nil {
				t.Fatal(err)
			}
			e.Commit(&stored)
			if want := parse(t, root.String()).Value; !bytes.Equal(stored, want) || size != len(want) {
				t.Fatalf("planned %d bytes, got %d, want the %d of %.300s", size, len(stored), len(want), root)
			}
		}
	}
}

func TestPlanLimits(t *testing.T) {
	doc := parse(t, "[1,2]").Value
	both := []Offset{doc.OffsetOf(doc.Element(0)), doc.OffsetOf(doc.Element(1))}
	for text, want := range map[string]error{nested(MaxDepth-1, ""): nil, nested(MaxDepth, ""): ErrTooDeep, arrayOf(500, "1"): ErrTooLarge} {
		for _, matches := range [][]Offset{both[:1], both} {
			_, err := new(Editor).Plan(doc, matches, 1000, func(_ int, v Value) (Edit, error) { return Replace(v, parse(t, text)), nil })
			if !errors.Is(err, want) {
				t.Errorf("%d matches: got %v, want %v", len(matches), err, want)
			}
		}
	}
}
