package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

const (
	typeRounds = 3
	documents  = 64 // of each size
	// itemsPerMB is the capacity of a scaling Bloom filter of 1 MB, at an error rate of 1%.
	itemsPerMB = 760_000
)

// typeRatios compares JSON documents and Bloom filters on one node with the modules of the peers. It leaves out a peer
// whose module has no path.
func typeRatios(jsonModule, bloomModule string) (list []*cpuRatio) {
	add := func(w *ratioWorkload, against string, other ratioSide) {
		for _, depth := range []int{1, 16} {
			list = append(list, &cpuRatio{
				name: "types/" + w.name + " : " + against, sides: [2]ratioSide{{subjectNode, w}, other},
				depth: depth, clients: ratioClients, rounds: typeRounds,
			})
		}
	}
	if jsonModule != "" {
		for _, w := range append(documentWork(1), documentWork(100)...) {
			add(w, "Valkey", ratioSide{subjectValkey + withModule + jsonModule, w})
		}
	}
	if bloomModule != "" {
		for _, w := range []*ratioWorkload{bloomAddWork(), bloomExistsWork()} {
			add(w, "Redis", ratioSide{subjectRedis + withModule + bloomModule, w})
		}
	}
	add(bloomScriptWork(100), "1 MB", ratioSide{subjectNode, bloomScriptWork(1)})
	return list
}

func appendRequest(b []byte, args ...string) []byte {
	b = append(strconv.AppendInt(append(b, '*'), int64(len(args)), 10), '\r', '\n')
	for _, arg := range args {
		b = append(append(appendBulkHead(b, len(arg)), arg...), '\r', '\n')
	}
	return b
}

// unlessExists returns a prepare function that runs commands if the key of the first one is missing.
func unlessExists(commands ...[]string) func(context.Context, *ratioServer, int) error {
	return func(ctx context.Context, s *ratioServer, _ int) error {
		exists, err := query(ctx, s.port, "EXISTS", commands[0][1])
		for i := 0; err == nil && exists.Int == 0 && i < len(commands); i++ {
			_, err = query(ctx, s.port, commands[i]...)
		}
		return err
	}
}

// sampleDocument returns an array of records in an object, and the path of a string in its middle.
func sampleDocument(bytes int) (text, path string) {
	const format = `{"id":%d,"name":"user%04[1]d","active":true,"score":%[1]d.5,"tags":["red","green"],"city":"Lisbon"}`
	var records []string
	for size := 0; size < bytes; size += len(records[len(records)-1]) + 1 {
		records = append(records, fmt.Sprintf(format, len(records)))
	}
	return `{"users":[` + strings.Join(records, ",") + "]}", fmt.Sprintf("$.users[%d].name", len(records)/2)
}

// documentWork reads one string of a document, replaces it by one of the same length, and by one of a random length.
func documentWork(kb int) []*ratioWorkload {
	text, path := sampleDocument(kb * 1000)
	var keys, equal, unequal [documents]string
	var create [][]string
	for i := range documents {
		keys[i], equal[i], unequal[i] = fmt.Sprintf("doc:%d:%d", kb, i), fmt.Sprintf(`"name%04d"`, i), `"`+strings.Repeat("n", i)+`"`
		create = append(create, []string{"JSON.SET", keys[i], "$", text})
	}
	work := func(name string, request func(b []byte, key string, value uint64) []byte) *ratioWorkload {
		return &ratioWorkload{
			name: fmt.Sprintf("%s, %d KB", name, kb), prepare: unlessExists(create...),
			request: func(_ *ratioServer, b []byte, r uint64) []byte {
				return request(b, keys[r%documents], mix(r)%documents)
			},
		}
	}
	return []*ratioWorkload{
		work("JSON.GET", func(b []byte, key string, _ uint64) []byte { return appendRequest(b, "JSON.GET", key, path) }),
		work("JSON.SET", func(b []byte, key string, i uint64) []byte { return appendRequest(b, "JSON.SET", key, path, equal[i]) }),
		work("JSON.SET resizing", func(b []byte, key string, i uint64) []byte {
			return appendRequest(b, "JSON.SET", key, path, unequal[i])
		}),
	}
}

func reserveFilter(key string, capacity int) []string {
	return []string{"BF.RESERVE", key, "0.01", strconv.Itoa(capacity)}
}

// bloomAddWork adds new items to a filter of 2 MB.
func bloomAddWork() *ratioWorkload {
	const key = "filter:add"
	return &ratioWorkload{
		name: "BF.ADD", prepare: unlessExists(reserveFilter(key, 2*itemsPerMB)),
		request: func(_ *ratioServer, b []byte, r uint64) []byte {
			return appendRequest(b, "BF.ADD", key, strconv.FormatUint(r, 16))
		},
	}
}

// bloomExistsWork tests items of which a full filter has half.
func bloomExistsWork() *ratioWorkload {
	const key, items = "filter:exists", 100_000
	item := func(i uint64) string { return strconv.FormatUint(mix(i), 16) }
	fill := []string{"BF.MADD", key}
	for i := range uint64(items) {
		fill = append(fill, item(i))
	}
	return &ratioWorkload{
		name: "BF.EXISTS", prepare: unlessExists(reserveFilter(key, items), fill),
		request: func(_ *ratioServer, b []byte, r uint64) []byte {
			return appendRequest(b, "BF.EXISTS", key, item(r%(2*items)))
		},
	}
}

// bloomScriptWork adds new items from a script, which must be able to roll them back.
func bloomScriptWork(mb int) *ratioWorkload {
	key := "filter:" + strconv.Itoa(mb)
	return &ratioWorkload{
		name: fmt.Sprintf("BF.ADD script, %d MB", mb), script: "return redis.call('BF.ADD', KEYS[1], ARGV[1])",
		prepare: unlessExists(reserveFilter(key, mb*itemsPerMB)),
		request: func(s *ratioServer, b []byte, r uint64) []byte {
			return appendRequest(b, "EVALSHA", s.sha, "1", key, strconv.FormatUint(r, 16))
		},
	}
}
