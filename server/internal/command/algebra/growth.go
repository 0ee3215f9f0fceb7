package algebra

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Growth returns the Grows of a set operation that stores its result. Its sources begin at argument first,
// which is 3 if their number precedes them.
func Growth(op Op, first int) func(command.GrowthCall) command.Growth {
	return func(g command.GrowthCall) command.Growth {
		end := len(g.Args)
		if first > 2 {
			n, _ := store.ParseInt(g.Args[2])
			if n < 1 || n > int64(end-first) {
				return command.Growth{}
			}
			end = first + int(n)
		}
		return command.Growth{Allocated: ResultSize(g, op, first, end)}
	}
}

// ResultSize returns the memory for the result of an operation on the keys Args[first:end]. That is the largest
// possible result if it fits, because measuring takes a pass over the members.
func ResultSize(g command.GrowthCall, op Op, first, end int) int {
	bytes := g.Size(first)
	for i := first + 1; i < end && op != Diff; i++ {
		if op == Inter {
			bytes = min(bytes, g.Size(i))
		} else {
			bytes += g.Size(i)
		}
	}
	if g.Fits(bytes) {
		return bytes
	}
	return measureResult(g, op, first, end)
}

// sizedSource is a source with the memory of its key, in bytes.
type sizedSource struct {
	Source
	bytes int
}

// distinctSources returns the sources in the keys Args[first:end], or nil if the operation is sure to have no result.
func distinctSources(g command.GrowthCall, op Op, first, end int) (all []sizedSource) {
	named := map[string]bool{}
	for i := first; i < end; i++ {
		key, it := string(g.Args[i]), g.Item(i)
		switch {
		case op == Diff && i > first && key == string(g.Args[first]):
			return nil
		case named[key], !it.Exists(): // if that empties the result, the largest possible result is empty too
		case it.Type() == store.TypeSet:
			all = append(all, sizedSource{Source{IsSet: true, Set: store.MembersOf(it)}, it.Size()})
		case it.Type() == store.TypeZset:
			all = append(all, sizedSource{Source{Scores: store.ScoresOf(it)}, it.Size()})
		default: // the handler reports the type
			return nil
		}
		named[key] = true
	}
	return all
}

// measureResult adds up the share of each source's memory that is in the result.
//
// A union must remember the members that it has seen, and there is little memory for that. So only a sample of the
// members is examined, one for each sampleBytes. Their hashes select them, so that all sources agree on the sample.
// The error is about 1% for a result of 50 MB.
func measureResult(g command.GrowthCall, op Op, first, end int) (bytes int) {
	const sampleBytes, memberBytes = 4 << 10, 16
	sources := distinctSources(g, op, first, end)
	if op == Inter {
		slices.SortFunc(sources, func(a, b sizedSource) int { return a.bytes - b.bytes })
	}
	var others []sizedSource
	if op != Union && len(sources) > 0 {
		sources, others = sources[:1], sources[1:]
	}
	seen, digits := map[uint64]bool{}, make([]byte, 0, memberBytes)
	for _, s := range sources {
		all, kept := 1, 0
		s.each(func(e store.Element, _ float64) bool {
			text := e.Str
			if e.IsInt {
				digits = e.Append(digits[:0])
				text = digits
			}
			weight, hash := len(text)+memberBytes, g.Hash(text)
			if all += weight; int(hash%sampleBytes) >= weight || seen[hash] {
				return true
			}
			excludes := func(other sizedSource) bool {
				_, has := other.score(e)
				return has == (op == Diff)
			}
			if seen[hash] = true; !slices.ContainsFunc(others, excludes) {
				kept += max(weight, sampleBytes)
			}
			return true
		})
		bytes += int(float64(s.bytes) * min(1, float64(kept)/float64(all)))
	}
	return bytes
}
