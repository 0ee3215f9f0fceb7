package store

// Some systems have 64 KB pages, which hold four pool pages, and memory can only be released in whole OS pages. If OS
// pages are at most 16 KB, a pool page counts as one OS page, and the code in this file has no effect.
//
// A completely free OS page is on the dirty or clean list, represented by its first pool page. Free pool pages in a
// partly used OS page are stranded: they stay resident, so they are reused first, for any class.
//
// Compaction by size class leaves stranded pages. So a second run moves the contents of the emptiest OS pages into the
// stranded pages of others. The free pages of an OS page that is being emptied are marked, and in no list.

// pagesPerOSPage returns the number of pool pages per OS page: a power of two.
func (p *pool) sheetPages() int { return max(1, p.maps.page/pageSize) }

// roundToOSPages rounds n pool pages up to fill whole OS pages.
func (p *pool) wholeSheets(n int) int { return (n + p.sheetPages() - 1) &^ (p.sheetPages() - 1) }

// splitOSPage strands all but the first page of a free OS page, and returns pagesPerOSPage.
func (p *pool) open(first uint32) int {
	n := p.sheetPages()
	p.addLoose(int(first)+1, int(first)+n)
	return n
}

// addStranded puts pages [from, to) on the stranded list, lowest first.
func (p *pool) addLoose(from, to int) {
	for n := to - 1; n >= from; n-- {
		p.link(&p.loose, uint32(n))
		p.nLoose++
	}
}

// releaseInOSPage strands the just-freed page n or, if its whole OS page is now free, moves that to the dirty list.
func (p *pool) spread(n uint32, marked bool) {
	size := uint32(p.sheetPages())
	first := n &^ (size - 1)
	sheet := p.pages[first : first+size]
	p.nLoose++
	for i := range sheet {
		if sheet[i].state == pageFree || sheet[i].held() {
			continue
		}
		if marked {
			p.pages[n].state = pageMarked
		} else {
			p.link(&p.loose, n)
		}
		return
	}
	for i := range size {
		if at := first + i; at != n && !p.pages[at].held() {
			p.unlink(&p.loose, at)
		}
		sheet[i] = page{state: pageFree}
	}
	p.nLoose -= int(size)
	p.link(&p.dirty, first)
	p.nDirty += int(size)
}

// markedFree reports whether a page is free, but unusable until its OS page is empty or the compaction run ends.
func (pg *page) held() bool { return pg.state == pageMarked && pg.used == 0 }

// markOSPages marks the OS pages that are worth emptying into stranded pages, and reports whether there are any.
func (p *pool) markSheets() bool {
	size := p.sheetPages()
	left := p.nLoose / size // each emptied OS page uses up size stranded pages, including its own
	if n := left * size; n < compactMin || n < p.nUsed/compactShare {
		return false
	}
	found := false
	for used := 1; used < size; used++ { // the emptiest first
		for first := 0; first < len(p.pages) && left > 0; first += size {
			if p.usedOf(first, size) == used {
				p.markSheet(first, size)
				left--
				found = true
			}
		}
	}
	return found
}

// usedOf returns the pool pages in use in an OS page, or 0 if it cannot be emptied or is already marked.
func (p *pool) usedOf(first, size int) (n int) {
	for i := range size {
		switch p.pages[first+i].state {
		case pageUsed:
			n++
		case pageMarked, pageRun:
			return 0
		}
	}
	return n
}

func (p *pool) markSheet(first, size int) {
	for n := uint32(first); n < uint32(first+size); n++ {
		switch pg := &p.pages[n]; {
		case pg.state == pageFree:
			p.unlink(&p.loose, n)
		case pg.used < classes.blocks[pg.class]:
			p.unlink(&p.partial[pg.class], n)
		}
		p.pages[n].state = pageMarked
	}
}
