package command

// Requests that name the same large key again and again.
//
// A union of a million times the same set takes hours, and the request for it has a few megabytes. No worker can help,
// because there is not enough memory for so many copies. So it is refused. Each key that is named once may be as large as
// it likes.

const (
	fewRepeats  = 16      // are always allowed
	mostRepeats = 1 << 22 // elements of repeated keys beyond which there is an error: some hundred milliseconds of work
)

// repeatsMuch refuses a request whose keys at positions from first up to end repeat too much. size returns how many
// elements the n-th of them has.
func repeatsMuch(c *Ctx, first, end int, size func(n int) int) bool {
	if end-first <= fewRepeats || c.Applying() {
		return false
	}
	all := 0
	for n := range end - first {
		all += size(n)
	}
	if all <= mostRepeats {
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
	if again <= fewRepeats || repeated <= mostRepeats {
		return false
	}
	c.Out.Error(errRepeatedWork)
	return true
}

const errRepeatedWork = "ERR the request names the same large key too often"

// bytesAtOnce is how many bytes of strings are about as much work as an element.
const bytesAtOnce = 64

// stringsRepeatMuch is repeatsMuch for strings.
func stringsRepeatMuch(c *Ctx, first, end int) bool {
	return repeatsMuch(c, first, end, func(n int) int { return c.stringSize(c.Args[first+n]) / bytesAtOnce })
}
