package store

// Some systems have 64 KB pages, which hold four pool pages, and memory can only be released in whole OS pages. If OS
// pages are at most 16 KB, a pool page counts as one OS page, and no page stays stranded.
//
// A completely free OS page is on the dirty or clean list, represented by its first pool page. Free pool pages in a
// partly used OS page are stranded: they stay resident, so they are reused first, for any class.
//
// Compaction by size class leaves stranded pages. So a second run moves the contents of the emptiest OS pages into the
// stranded pages of others. The free pages of an OS page that is being emptied are marked, and in no list.
// Pages stranded beside medium pages are left to markMedium.

// pagesPerOSPage returns the number of pool pages per OS page: a power of two.
func (p *pool) pagesPerOSPage() int { return max(1, p.maps.page/pageSize) }

// roundToOSPages rounds n pool pages up to fill whole OS pages.
func (p *pool) roundToOSPages(n int) int {
	return (n + p.pagesPerOSPage() - 1) &^ (p.pagesPerOSPage() - 1)
}

// firstOfOSPage returns the first pool page of the OS page that holds pool page n.
func (p *pool) firstOfOSPage(n uint32) uint32 { return n &^ uint32(p.pagesPerOSPage()-1) }

// splitOSPage puts the pool pages of a free OS page on the stranded list, lowest first, and returns their number.
func (p *pool) splitOSPage(first uint32) int {
	n := p.pagesPerOSPage()
	p.pages[first].state = pageFree
	for i := n - 1; i >= 0; i-- {
		p.link(&p.stranded, first+uint32(i))
	}
	p.nStranded += n
	return n
}

// releaseInOSPage strands the just-freed page n or, if its whole OS page is now free, moves that to the dirty list.
func (p *pool) releaseInOSPage(n uint32, marked bool) {
	size := uint32(p.pagesPerOSPage())
	first := p.firstOfOSPage(n)
	osPage := p.pages[first : first+size]
	p.nStranded++
	for i := range osPage {
		if osPage[i].state == pageFree || osPage[i].markedFree() {
			continue
		}
		if marked {
			p.pages[n].state = pageMarked
		} else {
			p.link(&p.stranded, n)
		}
		return
	}
	for i := range size {
		if at := first + i; at != n && !p.pages[at].markedFree() {
			p.unlink(&p.stranded, at)
		}
		osPage[i] = page{state: pageFree}
	}
	p.nStranded -= int(size)
	p.linkDirty(first)
}

// markedFree reports whether a page is free, but unusable until its OS page is empty or the compaction run ends.
func (pg *page) markedFree() bool {
	// An empty medium page is yet to be released.
	return pg.state == pageMarked && pg.used == 0 && pg.class != mediumPage
}

// markOSPages marks the OS pages that are worth emptying into stranded pages, and reports whether there are any.
func (p *pool) markOSPages() bool {
	size := p.pagesPerOSPage()
	left := p.nStranded / size // each emptied OS page uses up size stranded pages, including its own
	if n := left * size; n < compactMin || n < p.nUsed/compactDivisor {
		return false
	}
	found := false
	for used := 1; used < size; used++ { // visit the emptiest OS pages first
		for first := 0; first < len(p.pages) && left > 0; first += size {
			if p.usedOf(first, size) == used {
				p.markOSPage(first, size)
				left--
				found = true
			}
		}
	}
	return found
}

// usedOf returns the slabs in an OS page, or 0 if any is marked or is not a slab.
func (p *pool) usedOf(first, size int) (n int) {
	for i := range size {
		switch pg := &p.pages[first+i]; {
		case pg.isSlab():
			n++
		case pg.state >= pageUsed:
			return 0
		}
	}
	return n
}

func (p *pool) markOSPage(first, size int) {
	for n := uint32(first); n < uint32(first+size); n++ {
		switch pg := &p.pages[n]; {
		case pg.state == pageFree:
			p.unlink(&p.stranded, n)
		case pg.used < classes.blocks[pg.class]:
			p.unlink(&p.partial[pg.class], n)
		}
		p.pages[n].state = pageMarked
	}
}
