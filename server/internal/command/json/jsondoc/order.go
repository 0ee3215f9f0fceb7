package jsondoc

import "bytes"

// Redis fills the place of a removed member with the object's last one, and the tests of client libraries rely on that
// order. So the result of several removals and additions depends on their sequence.

// memberChange removes one of an object's original members, or adds a later one.
type memberChange struct {
	number int
	cause  Value // determines the sequence
}

// finishChanged is finish for an object whose content is all its original members, and then the added ones.
func finishChanged(dst []byte, start, original int, changes []memberChange) []byte {
	body := Value(bytes.Clone(dst[start+maxHeader:]))
	starts := append(make([]Offset, 0, 1+original+len(changes)), 0)
	for it := (Iterator{rest: body, named: true}); it.Next(); {
		starts = append(starts, Offset(len(body)-len(it.rest)))
	}
	order, position := make([]int, 0, len(starts)), make([]int, len(starts))
	for i := range original {
		order, position[i] = append(order, i), i
	}
	for _, c := range changes {
		if c.number >= original {
			position[c.number] = len(order)
			order = append(order, c.number)
			continue
		}
		hole, last := position[c.number], order[len(order)-1]
		order[hole], position[last] = last, hole
		order = order[:len(order)-1]
	}
	dst = begin(dst[:start])
	for _, i := range order {
		dst = append(dst, body[starts[i]:starts[i+1]]...)
	}
	return finish(dst, start, Object, len(order))
}

// fillHole applies the planned removal of a member that is not the last, as two splices.
func (p *splicer) fillHole(st Storage) {
	s, hole := p.target.shape(), p.first
	p.moved = append(p.moved[:0], p.target[s.childStart(p.target, s.count-1):s.bodyEnd()]...)
	p.Edit = Cut(p.target, s.count-1, s.count)
	p.apply(st)

	// Headers may have shrunk, so the object is found again by the numbers of its ancestors' children.
	doc, at := Value(st.Bytes()), p.at
	if len(p.ancestors) > 0 {
		at = p.ancestors[0].at
	}
	for i := range p.ancestors {
		a, v := &p.ancestors[i], doc.At(Offset(at))
		a.shape, a.at = v.shape(), at
		if at += a.childStart(v, a.child); a.kind == Object {
			at += sizeAt(doc, at)
		}
	}
	p.at, p.Edit = at, Edit{op: opSplice, target: doc.At(Offset(at)), data: p.moved, first: hole, drop: 1, add: 1}
	p.apply(st)
}
