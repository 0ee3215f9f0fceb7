package command

// Protection against CPU amplification. A union that names one large set a million times would take hours, and is too
// large to copy for a worker, so it is rejected. Keys named only once may have any size.

const (
	freeRepeats         = 16      // repeated keys that are always allowed
	maxRepeatedElements = 1 << 22 // total elements of the repeated keys: a few hundred milliseconds of work
)

// RejectRepeatedKeys replies with an error and returns true if the keys in c.Args[first:end] exceed both limits. size
// returns the element count of the n-th key.
func RejectRepeatedKeys(c *Ctx, first, end int, size func(n int) int) bool {
	if end-first <= freeRepeats || c.Applying() {
		return false
	}
	all := 0
	for n := range end - first {
		all += size(n)
	}
	if all <= maxRepeatedElements {
		return false
	}
	seen, again, repeated := make(map[string]struct{}, end-first), 0, 0
	for n, key := range c.Args[first:end] {
		if _, before := seen[string(key)]; !before {
			seen[string(key)] = struct{}{}
			continue
		}
		again++
		repeated += size(n)
	}
	if again <= freeRepeats || repeated <= maxRepeatedElements {
		return false
	}
	c.Out.Error(errRepeatedWork)
	return true
}

const errRepeatedWork = "ERR the request repeats a large key too many times; remove the duplicates"

// bytesPerElement is how many string bytes cost about as much CPU time as one element.
const bytesPerElement = 64

// RejectRepeatedStrings replies with an error and returns true if c.Args[first:end] names long strings too many times.
func RejectRepeatedStrings(c *Ctx, first, end int) bool {
	return RejectRepeatedKeys(c, first, end, func(n int) int { return c.StringSize(c.Args[first+n]) / bytesPerElement })
}
