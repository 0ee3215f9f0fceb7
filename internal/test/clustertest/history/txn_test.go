package history

import (
	"testing"
	"time"
)

func TestCheckTxns(t *testing.T) {
	both := []Access{{0, 1}, {1, 2}}
	write := func(o Outcome) Txn { return Txn{Writes: both, Outcome: o, Call: 1, Return: 4} }
	read := func(at time.Duration, a ...Access) Txn { return Txn{Client: 1, Reads: a, Call: at, Return: at + 1} }
	for _, c := range []struct {
		name  string
		txns  []Txn
		right bool
	}{
		{"whole", []Txn{write(Done), read(5, both...)}, true},
		{"not yet", []Txn{write(Done), read(2, Access{0, 0}, Access{1, 0})}, true},
		{"lost", []Txn{write(Done), read(5, Access{0, 0}, Access{1, 0})}, false},
		{"half seen", []Txn{write(Done), read(2, Access{0, 1}, Access{1, 0})}, false},
		{"unknown and absent", []Txn{write(Unknown), read(5, Access{0, 0}, Access{1, 0})}, true},
		{"unknown and late", []Txn{write(Unknown), read(5, Access{0, 0}), read(7, both...)}, true},
		{"unknown and half done", []Txn{write(Unknown), read(5, Access{0, 1}), read(7, Access{1, 0})}, false},
		{"failed and done", []Txn{write(Failed), read(5, both...)}, false},
		{"each has missed the other", []Txn{
			{Reads: []Access{{0, 0}}, Writes: both[1:], Call: 1, Return: 4}, {Client: 1, Reads: []Access{{1, 0}}, Writes: both[:1], Call: 1, Return: 4},
		}, false},
	} {
		if v := CheckTxns(c.txns, time.Minute); (v == nil) != c.right {
			t.Errorf("%s: %v", c.name, v)
		}
	}
}

func TestRequireKeyOrder(t *testing.T) {
	for _, c := range []struct {
		name  string
		first Txn // precedes a write of 2 to key 0
		seen  []Access
		legal bool
	}{
		{"in order", Txn{Writes: []Access{{0, 1}, {1, 3}}}, []Access{{0, 2}, {1, 3}}, true},
		{"overtaken write", Txn{Writes: []Access{{0, 1}, {1, 3}}}, []Access{{0, 2}, {1, 0}}, false},
		{"overtaken read", Txn{Reads: []Access{{0, 2}}}, nil, false},
		{"no common key", Txn{Writes: []Access{{1, 3}}}, []Access{{0, 2}, {1, 0}}, true},
		{"unknown outcome", Txn{Writes: []Access{{0, 1}, {1, 3}}, Outcome: Unknown}, []Access{{0, 2}, {1, 0}}, true},
	} {
		txns := []Txn{c.first, {Writes: []Access{{0, 2}}}, {Client: 1, Reads: c.seen}} // all concurrent
		RequireKeyOrder(txns[:2], 2, 100)
		if v := CheckTxns(txns, time.Minute); (v == nil) != c.legal {
			t.Errorf("%s: got %v", c.name, v)
		}
	}
}
