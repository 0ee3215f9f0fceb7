package hll

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
)

const (
	selfTestRounds   = 1000      // times that all dense registers are written and read back
	selfTestElements = 1_000_000 // elements added in the accuracy test
	selfTestErrors   = 6         // tolerance, in standard errors
)

// SelfTest runs the checks of PFSELFTEST. It describes the first failure, or returns "".
func SelfTest(sparseMax int) string {
	var want, got Registers
	dense := Sketch(make([]byte, DenseLen))
	for range selfTestRounds {
		for i := range want {
			want[i] = uint8(rand.Uint32() & rankMask)
			dense.SetRegister(i, want[i])
		}
		if got = (Registers{}); !got.Merge(dense) || got != want {
			return "dense registers differ from the values set"
		}
	}
	clear(dense)
	sparse := NewWriter(nil, nil, sparseMax)
	seed, next := rand.Uint64(), 1
	for n := 1; n <= selfTestElements; n++ {
		var element [8]byte
		binary.LittleEndian.PutUint64(element[:], seed^uint64(n))
		index, rank := Position(element[:])
		dense.SetRegister(index, max(rank, dense.Register(index)))
		if !sparse.Raise(index, rank) {
			return "a sparse sketch is corrupt after " + strconv.Itoa(n) + " elements"
		}
		if n < next {
			continue
		}
		next *= 10
		if form := sparse.dense; form == nil {
			if form, ok := sparse.sparse.s.ToDense(); !ok || !bytes.Equal(form[HeaderLen:], dense[HeaderLen:]) {
				return "dense and sparse encodings differ after " + strconv.Itoa(n) + " elements"
			}
		} else if !bytes.Equal(form[HeaderLen:], dense[HeaderLen:]) {
			return "dense and sparse encodings differ after " + strconv.Itoa(n) + " elements"
		}
		h, _ := dense.count()
		off := math.Abs(float64(h.estimate()) - float64(n))
		if off > math.Ceil(selfTestErrors*1.04/math.Sqrt(NumRegisters)*float64(n)) {
			return fmt.Sprintf("%d elements are estimated as %d", n, h.estimate())
		}
	}
	return ""
}
