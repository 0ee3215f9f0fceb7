package history

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// TxnKeys is the number of keys in a transaction history.
const TxnKeys = 16

// Access is a read or write of the key with the given index. Written values are unique, and the initial value is 0.
type Access struct {
	Key   int
	Value int64
}

// Txn is a transaction that reads registers and then writes registers. Times are as in [Op].
type Txn struct {
	Client        int
	Reads, Writes []Access // read values are valid only if Done
	Outcome       Outcome
	Call, Return  time.Duration
}

// String shows the transaction on one line.
func (x *Txn) String() string {
	return fmt.Sprintf("%10.4f .. %.4f client %d: reads %v, writes %v: %s", x.Call.Seconds(), x.Return.Seconds(), x.Client, x.Reads, x.Writes,
		[...]string{Done: "done", Failed: "failed", Unknown: "unknown"}[x.Outcome])
}

// RequireKeyOrder makes [CheckTxns] require that the acknowledged transactions of a pipeline take effect in order if
// they share a key. It adds accesses to imaginary keys: transaction i writes the unique value to key spare+i, and those
// that must follow it read that. No other client may use these keys.
func RequireKeyOrder(pipeline []Txn, spare int, unique int64) {
	keys := make([]uint64, len(pipeline)) // bit sets
	for i := range pipeline {
		x := &pipeline[i]
		if x.Outcome != Done {
			continue
		}
		for _, a := range slices.Concat(x.Reads, x.Writes) {
			keys[i] |= 1 << a.Key
		}
		for j := range i {
			if keys[i]&keys[j] != 0 {
				x.Reads = append(x.Reads, Access{spare + j, unique})
			}
		}
		x.Writes = append(x.Writes, Access{spare + i, unique})
	}
}

// CheckTxns returns nil if the transactions are strictly serializable. A transaction of unknown outcome counts as
// committed by the time any of its writes was read, and is otherwise ignored.
func CheckTxns(txns []Txn, budget time.Duration) *Violation {
	seen := map[int64]time.Duration{} // when the first read of a value returned
	for i := range txns {
		for _, r := range txns[i].Reads {
			if first, ok := seen[r.Value]; txns[i].Outcome == Done && (!ok || txns[i].Return < first) {
				seen[r.Value] = txns[i].Return
			}
		}
	}
	var ops []porcupine.Operation
	for i := range txns {
		x, returned := &txns[i], never
		if x.Outcome == Done {
			returned = x.Return
		}
		for _, w := range x.Writes {
			if first, ok := seen[w.Value]; ok && x.Outcome == Unknown {
				returned = min(returned, max(first, x.Call))
			}
		}
		if returned != never {
			ops = append(ops, porcupine.Operation{ClientId: x.Client, Input: x, Call: int64(x.Call), Return: int64(returned)})
		}
	}
	switch result, info := porcupine.CheckOperationsVerbose(txnModel, ops, budget); result {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return &Violation{Rule: NotLinearizable, Detail: explainTxnFailure(ops, &info)}
	default:
		return &Violation{Rule: TimedOut, Detail: fmt.Sprintf("%d transactions", len(ops))}
	}
}

// explainTxnFailure shows the end of the longest partial linearization, and the first transaction that it omits.
func explainTxnFailure(ops []porcupine.Operation, info *porcupine.LinearizationInfo) string {
	longest := longestLinearization(info)
	placed := map[any]bool{}
	var b strings.Builder
	for i, o := range longest {
		if placed[o.Input] = true; i >= len(longest)-shownOps {
			fmt.Fprintf(&b, "\n    %v", o.Input)
		}
	}
	var stuck *porcupine.Operation
	for i := range ops {
		if !placed[ops[i].Input] && (stuck == nil || ops[i].Return < stuck.Return) {
			stuck = &ops[i]
		}
	}
	return fmt.Sprintf("%d of %d transactions have an order, which ends with%s\nbut not\n    %v", len(longest), len(ops), &b, stuck.Input)
}

// txnModel: the state is the values of all keys.
var txnModel = porcupine.Model{
	Init: func() any { return [TxnKeys]int64{} },
	Step: func(state, in, _ any) (bool, any) {
		values, x := state.([TxnKeys]int64), in.(*Txn)
		for _, r := range x.Reads {
			if x.Outcome == Done && values[r.Key] != r.Value {
				return false, state
			}
		}
		for _, w := range x.Writes {
			values[w.Key] = w.Value
		}
		return true, values
	},
}
