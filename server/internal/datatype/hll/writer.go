package hll

// Writer raises the registers of a sketch, and converts a sparse sketch to the dense form when it must. It copies the
// Sketch before the first change, so the original stays intact if it turns out to be corrupt.
type Writer struct {
	sparse  sparseEdit
	dense   Sketch // nil while the sketch is sparse
	owned   bool   // sparse.s is a copy, in scratch
	scratch []byte
}

// NewWriter returns a writer for s, or for a new sketch if s is nil. The copy reuses scratch. A sparse sketch becomes
// dense when it would grow beyond sparseMax bytes. Only [Writer.Fill] accepts a dense s.
func NewWriter(s Sketch, scratch []byte, sparseMax int) Writer {
	w := Writer{sparse: sparseEdit{s: s, maxLen: sparseMax}, scratch: scratch}
	if s == nil {
		w.sparse.s, w.owned = appendSketch(scratch[:0]), true
	}
	return w
}

// own copies the sketch to the scratch buffer.
func (w *Writer) own() {
	w.sparse.s = append(w.scratch[:0], w.sparse.s...)
	w.owned = true
}

// Changed reports whether the sketch is new or has been written to.
func (w *Writer) Changed() bool { return w.owned }

// Finish returns the changed sketch, with its cached cardinality marked stale, and the scratch buffer for the next
// writer. The two may share memory. Changed must have returned true, or Fill must have been called.
func (w *Writer) Finish() (s Sketch, scratch []byte) {
	if s = w.dense; s == nil {
		s = w.sparse.s
	}
	s.Invalidate()
	return s, w.sparse.s[:0]
}

// Raise sets a register to at least rank. It returns false if the sketch is corrupt.
func (w *Writer) Raise(index int, rank uint8) (ok bool) {
	if w.dense != nil {
		if w.dense.Register(index) < rank {
			w.dense.SetRegister(index, rank)
		}
		return true
	}
	spot, ok := w.sparse.find(index)
	if !ok || spot.rank >= rank {
		return ok
	}
	if !w.owned {
		if len(w.sparse.s) > maxSparseLen {
			return false
		}
		w.own()
	}
	if w.sparse.put(&spot, index, rank) {
		return true
	}
	if w.dense, ok = w.sparse.s.ToDense(); ok {
		w.dense.SetRegister(index, rank)
	}
	return ok
}

// Fill overwrites the sketch's registers with a union that must already include them. dense forces the dense form.
func (w *Writer) Fill(all *Registers, dense bool) {
	if !w.owned {
		w.own()
	}
	if w.sparse.s.Dense() {
		w.dense = w.sparse.s
	}
	for i := all.nextSet(0); i < NumRegisters && !dense; i = all.nextSet(i + 1) {
		w.Raise(i, all[i]) // the merge has shown that the sketch is not corrupt
		dense = w.dense != nil
	}
	if dense && w.dense == nil {
		w.dense = make([]byte, DenseLen)
		copy(w.dense, w.sparse.s[:HeaderLen])
		w.dense[formAt] = formDense
	}
	if dense {
		all.pack(w.dense)
	}
}
